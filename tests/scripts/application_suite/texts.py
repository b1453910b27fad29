"""Short notes on six topics, made from a seed, and questions about them."""

import dataclasses
import random
import uuid

# For each topic: who, does what, and why.
TOPICS = {
    "garden": (
        "The gardener|Our neighbour|A patient grower|The orchard keeper",
        "prunes the apple trees|waters the tomato seedlings|turns the compost|sows beans|covers the roses with straw",
        "before the first frost|because the soil is dry|to keep slugs away|so that bees find the blossoms",
    ),
    "kitchen": (
        "The cook|A baker|Her grandmother|The pastry chef",
        "kneads the rye dough|simmers a lentil soup|whips cream|roasts onions with garlic|prepares a crème brûlée",
        "while the oven heats up|to deepen the flavour|for a dinner with twelve guests|because the butter is soft",
    ),
    "sailing": (
        "The skipper|A deckhand|The harbour pilot|An old fisherman",
        "reefs the mainsail|drops the anchor|reads the tide table|repairs the rudder|steers around the sandbank",
        "as a storm approaches|in thick fog|to reach the port by dusk|because the wind has turned north",
    ),
    "servers": (
        "The administrator|An engineer on call|The database team|A new operator",
        "replaces a failed disk|restores the backup|rotates the certificates|drains a node|raises the memory limit",
        "after an outage|because queries time out|before the upgrade|to keep the replicas consistent",
    ),
    "music": (
        "The violinist|A conductor|The choir|A jazz drummer",
        "rehearses the slow movement|tunes the strings|transposes the melody|counts the rests|records a ballad",
        "ahead of the concert|because the hall echoes|to match the singer's range|with a metronome",
    ),
    "stars": (
        "The astronomer|A student of physics|The observatory|An amateur with binoculars",
        "tracks a comet|photographs the Orion nebula|aligns the telescope|measures a distant galaxy|waits for the eclipse",
        "under a moonless sky|to calculate its orbit|far from city lights|because Jupiter rises late",
    ),
}
QUESTIONS = (
    "How do I protect roses from frost?",
    "What gives a soup more flavour?",
    "Where can a boat drop its anchor in a storm?",
    "Who restores the database after an outage?",
    "How do musicians prepare a concert?",
    "When is a comet visible through a telescope?",
)
# Every text contains this, so that a proxy can recognise a batch of objects.
MARK = "Journal entry"


@dataclasses.dataclass(frozen=True)
class Note:
    number: int
    text: str
    topic: str
    file: str
    year: int

    @property
    def id(self):
        return id_of(self.number)

    @property
    def draft(self):
        return self.number % 5 == 0


def id_of(key):
    return str(uuid.uuid5(uuid.NAMESPACE_OID, str(key)))


def note(number, seed):
    rng = random.Random(f"{seed} {number}")
    topic = list(TOPICS)[number % len(TOPICS)]
    sentences = [" ".join(rng.choice(part.split("|")) for part in TOPICS[topic]) + "." for _ in range(rng.randint(1, 4))]
    # With the tokenization `word`, a filter for `garden.md` also matches `old-garden.md`.
    file = f"{'old-' if number // len(TOPICS) % 2 else ''}{topic}.md"
    return Note(number, " ".join([f"{MARK} {number}.", *sentences]), topic, file, rng.randint(2015, 2024))
