# shellcheck shell=bash
# What happens between the commands of a page. The line `<!--scene:NAME-->` calls one of these functions.

exec 2>&1
set +m
unset ELYSIACTL_TRANSPORT XDG_CONFIG_HOME XDG_STATE_HOME

config=~/.config/elysiactl/config.toml
mkdir -p "${config%/*}"

# Imports a file in place of an application. No page has that command, so its messages show only after a failure.
import_as_application() {
  elysiactl col restore --derive-ids "$@" 2> application.log || { cat application.log; return 1; }
}

# Writes an object with this name into a collection, as another program would. Further arguments are flags.
write() {
  echo "{\"id\": \"$1\", \"properties\": {\"title\": \"${title:-$1}\"}}" > object.jsonl
  import_as_application object.jsonl --merge --force --state-dir "application-$1" --name "${@:2}"
}

one_night() {
  elysiactl config init --url http://localhost:8080 --grpc-url http://localhost:50051 --output ~/backups
  elysiactl col backup
}

another_night() {
  elysiactl col backup
}

# The job stays out of `jobs ls`, which has no fixed order for jobs of the same second.
one_backup() {
  elysiactl col backup Article --state-dir elsewhere
}

new_object() {
  write new Article
}

python_backups() {
  cp -R "$TEST_DATA/python-folder" old
}

table_of_notes() {
  echo '{"class": "Note", "vectorizer": "none", "properties": [{"name": "text", "dataType": ["text"]}]}' > notes.schema.json
  cat > notes.csv << 'END'
id,text,vector
00000000-0000-4000-8000-000000000017,Sow in March.,"[0.5, 1]"
00000000-0000-4000-8000-000000000018,Water daily.,"[1, 0.25]"
END
}

duplicates() {
  table_of_notes
  echo '00000000-0000-4000-8000-000000000019,Water daily.,"[1, 0.25]"' >> notes.csv
  import_as_application notes.csv --schema notes.schema.json
}

# Passage 11 refers to a deleted guide, 12 to that and a kept one, and 13 to none.
orphans() {
  local id=00000000-0000-4000-8000-0000000000
  local gone="{\"beacon\": \"weaviate://localhost/Guide/${id}01\"}" kept="{\"beacon\": \"weaviate://localhost/Guide/${id}02\"}"
  cat > guides.schema.json << 'END'
[{"class": "Guide", "vectorizer": "none", "properties": []},
 {"class": "Passage", "vectorizer": "none", "properties": [{"name": "ofGuide", "dataType": ["Guide"]}]}]
END
  cat > guides.jsonl << END
{"class": "Guide", "id": "${id}01", "properties": {}}
{"class": "Guide", "id": "${id}02", "properties": {}}
{"class": "Passage", "id": "${id}11", "properties": {"ofGuide": [$gone]}}
{"class": "Passage", "id": "${id}12", "properties": {"ofGuide": [$gone, $kept]}}
{"class": "Passage", "id": "${id}13", "properties": {}}
END
  import_as_application guides.jsonl --schema guides.schema.json
  elysiactl col clear Guide --ids "${id}01" --force
}

no_orphans() {
  [ "$(elysiactl col backup Passage -o - -q | jq -c '[.objects[].id[-2:]]')" = '["12","13"]' ]
}

broken_lines() {
  printf '%s\n' '{"id": "00000000-0000-4000-8000-000000000001", "properties": {"text": "Sow in March."}, "vector": [1, 0]}' \
    '{"id": "00000000-0000-4000-8000-000000000002", "properties": {"text": "Wat' \
    '{"id": "00000000-0000-4000-8000-000000000003", "properties": {"text": "Cut in May."}, "vector": [0, 1]}' > torn.jsonl
}

bulk_file() {
  printf '%s\n' '{"index": {"_id": "a1"}}' '{"text": "Sow in March.", "vector": [1, 0]}' \
    '{"index": {"_id": "a2"}}' '{"text": "Cut in May.", "vector": [0, 1]}' > bulk.ndjson
}

llamaindex_storage() {
  local id=00000000-0000-4000-8000-000000000001
  mkdir storage
  cat > storage/default__vector_store.json << END
{"embedding_dict": {"$id": [0.5, 1]}}
END
  cat > storage/docstore.json << END
{"docstore/data": {"$id": {"__data__": {"id_": "$id", "embedding": null, "text": "Sow in March."}, "__type__": "1"}}}
END
}

key_file() {
  echo token > ~/key
}

bad_import() {
  elysiactl col copy Article Shop --tenant-for-all north
  write good Shop --tenant-for-all north
  one_night
  title=spoilt write good Shop --tenant-for-all north
  write mistake Shop --tenant-for-all north
}

deleted_tenant() {
  elysiactl col copy Article Shop --tenant-for-all north
  write other Shop --tenant-for-all south
  one_night
  python3 - << 'END'
from urllib.request import Request, urlopen
urlopen(Request("http://localhost:8080/v1/schema/Shop/tenants", b'["north"]', {"Content-Type": "application/json"}, method="DELETE"))
END
}

two_profiles() {
  unset WEAVIATE_URL WEAVIATE_GRPC_URL
  cat > "$config" << END
[profile.main]
url = "http://localhost:8080"
grpc_url = "http://localhost:50051"
[profile.spare]
url = "http://spare:8080"
grpc_url = "http://spare:50051"
END
}

standby_and_a_new_object() {
  two_profiles
  elysiactl col copy 'main:*' --to spare: --sync
  write first Article --profile main
}

write_to_the_spare() {
  write second Article --profile spare
  # The page promises that a forgotten sync refuses.
  elysiactl col copy 'main:*' --to spare: --sync || local code=$?
  [ "${code:-0}" = 8 ]
}

notes_with_a_model() {
  cat > notes.json << END
{"schema": {"class": "Note", "vectorizer": "text2vec-ollama", "moduleConfig": {"text2vec-ollama": {"model": "all-minilm"}},
            "properties": [{"name": "title", "dataType": ["text"]}]},
 "objects": [{"id": "one", "properties": {"title": "tide"}, "vector": [1, 0]},
             {"id": "two", "properties": {"title": "ember"}, "vector": [0, 1]}]}
END
  import_as_application notes.json
}

knowledge_bases() {
  elysiactl col copy Article Vector_index_1_Node
}

# The backups of the page must also work with a second collection, which has an inactive tenant.
inactive_tenant() {
  shop_with_a_tenant
  python3 - << 'END'
from urllib.request import Request, urlopen
urlopen(Request("http://localhost:8080/v1/schema/Shop/tenants", b'[{"name": "north", "activityStatus": "COLD"}]', {"Content-Type": "application/json"}, method="PUT"))
END
}

shop_with_a_tenant() {
  elysiactl col copy Article Shop --tenant-for-all north
}

# Puts a script in the place of a program.
stand_in() {
  printf '#!/bin/sh\n%s\n' "$2" > "bin/$1"
  chmod +x "bin/$1"
}

identity_provider() {
  stand_in curl "echo '{\"access_token\": \"token\"}'"
  unset WEAVIATE_URL WEAVIATE_GRPC_URL
  cat > "$config" << 'END'
[profile.default]
url = "http://localhost:8080"
grpc_url = "http://localhost:50051"
api_key_command = "curl -fsS https://login.example.com/token -d grant_type=client_credentials -d @$HOME/client.form | jq -er .access_token"
END
}

signed_in() {
  elysiactl col ls
}

second_site() {
  command -v rclone || stand_in rclone "cp -R \"\$2\" \"\$3\""
  export RCLONE_CONFIG=/dev/null
  one_night
}

lost_server() {
  for _ in 1 2; do
    elysiactl col backup --all -o s3://my-bucket/weaviate --verify
  done
  rm -r ~/.local/state
  export WEAVIATE_URL=http://spare:8080 WEAVIATE_GRPC_URL=http://spare:50051
}

damaged_archive() {
  local archives=("$BUCKET_FOLDER"/weaviate/Article_*)
  local parts=("${archives[${#archives[@]} - 1]}"/objects/*)
  printf damage | dd of="${parts[0]}" bs=1 seek=100 conv=notrunc
}

# Backs up on ten dates. libfaketime is in the system, or where `.ci/thorough` unpacks it.
ten_nights() {
  local day folder library=
  for folder in {/usr,/usr/local,"$TEST_DATA/../../target/tools/usr"}/lib*/{,*/}faketime; do
    if [ -d "$folder" ]; then library=$folder; fi
  done
  [ -n "$library" ] || { echo "this page needs libfaketime"; return 1; }
  for day in 2025-11-{29,30} 2025-12-{30,31} 2026-01-{09..14}; do
    # A space in a path would split `LD_PRELOAD`.
    TZ=UTC LD_LIBRARY_PATH=$library LD_PRELOAD=libfaketimeMT.so.1 FAKETIME="@$day 02:30:00" FAKETIME_DONT_FAKE_MONOTONIC=1 \
      elysiactl col backup Article --format jsonl
  done
}

a_loss_of_all_objects() {
  one_backup
  use_after --accept-loss "$(basename backups/Article_*.json)"
  elysiactl col clear Article --method by-id --force
  one_backup 2> shrunk.log
  grep -q 'has shrunk' shrunk.log
}

interrupted_restore() {
  one_backup
  elysiactl col restore --latest Article --name Restored --rate 10/s --batch-size 10 &
  until elysiactl col ls | grep -E 'Restored +[1-9]'; do
    kill -0 $!
    sleep 0.1
  done
  kill $!
  wait $! || [ $? = 4 ]
  use_after cancel "$(basename ~/.local/state/elysiactl/jobs/*)"
}

deleted_and_edited() {
  write edited Article
  write first Article
  write second Article
  one_backup
  elysiactl col clear Article --where 'title in ["first", "second"]' --force
  title=other write edited Article
}

restored_once() {
  one_backup
  elysiactl col restore --latest Article --name Restored --verify
}

imported_notes() {
  table_of_notes
  import_as_application notes.csv --schema notes.schema.json
}

table_of_another_program() {
  printf '%s\n' 'id,body,embedding,author' '17,Sow in March.,"[0.5, 1]",Ada' > export.csv
}

profile_with_a_key() {
  unset WEAVIATE_URL WEAVIATE_GRPC_URL
  key_file
  cat > "$config" << 'END'
[profile.prod]
url = "http://localhost:8080"
grpc_url = "http://localhost:50051"
api_key_file = "~/key"
END
}

# From here on, `elysiactl` gets this value after this word, in place of the page's example.
declare -A own_values
use_after() {
  own_values[$1]=$2
  # shellcheck disable=SC2317
  elysiactl() {
    local words=() previous=none word
    for word; do
      words+=("${own_values[$previous]:-$word}")
      previous=$word
    done
    command elysiactl "${words[@]}"
  }
}

emptied_collection() {
  elysiactl col clear Article --force --method by-id
}

# Empties `Article` between two backups with these flags, and gives `--at` a time before that.
emptied_between_backups() {
  elysiactl col backup "$@"
  use_after --at "$(python3 -c 'from datetime import datetime, timezone; print(datetime.now(timezone.utc).isoformat())')"
  local archives=("$BUCKET_FOLDER"/weaviate/Article_*)
  use_after --accept-loss "$(basename "${archives[-1]}")"
  # The time of an archive has whole seconds.
  sleep 1
  emptied_collection
  elysiactl col backup "$@" 2> loss.log
}

emptied_night() {
  emptied_between_backups --all -o s3://my-bucket/weaviate --verify
}

deleted_collection() {
  elysiactl col backup --all -o s3://my-bucket/weaviate --verify
  elysiactl col rm Article --force
}

# The stories name their servers and keys themselves.
production() {
  unset WEAVIATE_URL WEAVIATE_GRPC_URL
  echo token | tee admin.key new-admin.key > drill.key
}

# A sandbox accepts no key of a user that a request has created.
only_key_of_the_sandbox() {
  [ -s nightly.key ]
  echo token > nightly.key
}

# Sends a request to `prod`, as its administrator.
post_to_prod() {
  curl -fsS -H 'Authorization: Bearer token' -H 'Content-Type: application/json' "http://prod:8080/v1/$1" -d "$2"
}

new_collection() {
  post_to_prod objects '{"class": "Review", "properties": {"title": "good"}}'
}

# The state in which the story of the setup ends.
nightly_backups() {
  production
  awk '/^\{"name": "elysiactl-backup"/, /^\]\}/' "$TEST_DATA/../../docs/permissions.md" > role.json
  post_to_prod authz/roles @role.json
  post_to_prod users/db/nightly '{}'
  post_to_prod users/db/shop '{}'
  post_to_prod authz/users/nightly/assign '{"roles": ["elysiactl-backup"], "userType": "db"}'
  echo token > nightly.key
  elysiactl key new backup.key > backup.pub
  echo AWS_REGION=us-east-1 > backup.env
  export ELYSIACTL_ENV_FILE=~/backup.env
  elysiactl config init --url http://prod:8080 --grpc-url http://prod:50051 --api-key-file nightly.key \
    --encrypt-to @backup.pub --output s3://my-bucket/weaviate --cluster-label prod
  elysiactl col backup
}

broken_night_and_lost_machines() {
  nightly_backups
  emptied_between_backups
  unset ELYSIACTL_ENV_FILE
  rm -r ~/.local/state "$config" backup.env backup.pub nightly.key
}

applications_switch() {
  use_after cancel "$(elysiactl jobs ls | awk '$2 == "copy" {print $1}')"
}
