#!/usr/bin/env python3
"""Runs the steps of docs/schedulers.md#systemd as printed, under this machine's systemd in a guest without a network.

The guest is emulated, so it needs neither KVM nor root. Its servers are two sandboxes, which have no keys. So the steps with a key
must end with a refusal of that key, which shows that the service has read and sent it. Needs Debian's `qemu-system-x86`,
`cpio`, `binutils` and `systemd`, and the files of `busybox-static` and `linux-image-cloud-amd64`, which `dpkg -x` unpacks.
"""

import re
import shlex
import shutil
import subprocess
import tempfile
from pathlib import Path

from command_line import common_parser
from manual import ROOT, blocks

PAGE = "systemd"
PROGRAMS = ["/lib/systemd/systemd", "/lib/systemd/systemd-journald", "/usr/sbin/useradd", "/bin/mount", "/bin/bash"]
PROGRAMS += [f"/usr/bin/{name}" for name in ("systemctl", "journalctl", "systemd-run", "install")]
UNITS = ["systemd-journald.service", "systemd-journald.socket", "timers.target", "network-online.target"]
FILES = {
    # systemd refuses to mount over the first root, which its sandboxes need.
    "init": "#!/usr/bin/busybox sh\nmount -t tmpfs -o mode=755 root /new\ncp -a /bin /etc /lib /lib64 /root /usr /new\n"
    "mkdir -p /new/var/tmp /new/tmp /new/srv\nexec switch_root /new /lib/systemd/systemd\n",
    "etc/passwd": "root:x:0:0::/root:/bin/bash\n",
    "etc/group": "root:x:0:\n",
    "etc/hosts": "127.0.0.1 localhost\n",
    "etc/machine-id": "0123456789abcdef0123456789abcdef\n",
    "etc/os-release": "ID=guest\n",
    "etc/systemd/system/sysinit.target": "[Unit]\nDefaultDependencies=no\nWants=systemd-journald.service\n",
    "etc/systemd/system/basic.target": "[Unit]\nDefaultDependencies=no\n",
    "etc/systemd/system/steps.service": "[Service]\nWorkingDirectory=/root\nEnvironment=HOME=/root\n"
    "ExecStart=/bin/bash -c 'bash steps.sh > /dev/ttyS1 2>&1; busybox reboot -f'\n",
    "root/KEYFILE": "secret\n",
}
START = """
set -eEuo pipefail
trap 'echo "failed: $BASH_COMMAND"; journalctl -u "elysiactl-*" -n 40' ERR
export PAGER=cat SYSTEMD_PAGER=cat
ip link set lo up
systemd-run elysiactl sandbox --objects 100 --dims 8
systemd-run elysiactl sandbox --port 8081 --grpc-port 50052
elysiactl health --wait-for-server 1m && elysiactl health --url http://localhost:8081 --grpc-url http://localhost:50052 --wait-for-server 1m
# Stands in for `systemctl edit`, which needs a terminal.
edit() { mkdir -p "/etc/systemd/system/$1.service.d"; cat > "/etc/systemd/system/$1.service.d/$2.conf"; systemctl daemon-reload; }
night() { systemctl reset-failed; systemctl start elysiactl-backup; }
says() { local said; said=$("${@:2}" 2>&1 || true); echo "$said"; grep -qE "$1" <<< "$said"; }
"""


def edit(unit, name, text):
    return f"edit {unit} {name} << 'END'\n{text}END\n"


def refused(lines, unit):
    """The lines, in which the start of the unit must fail because of its key."""
    check = f"systemctl start {unit} || true\nsays 'does not accept the credentials' journalctl -u {unit}\n"
    return lines.replace(f"systemctl start {unit}\n", check)


def steps():
    """The script of the guest. It ends with the line `passed`."""
    (install,), (start,), (drill,) = blocks(PAGE), blocks(PAGE, "Start the timer"), blocks(PAGE, "A weekly drill")
    (no_key,), (status,) = blocks(PAGE, "A server without a key"), blocks(PAGE, "Run other commands")
    folders, settings, paths = blocks(PAGE, "Archives or metrics in another folder")
    units, output = ("elysiactl-backup", "elysiactl-drill"), re.search('output = "(.*)"', settings)[1]
    metrics = re.search('metrics_file = "(.*)"', settings)[1]
    variables = status.replace("elysiactl status\n", "")
    without_key = re.sub(r" ELYSIACTL_API_KEY_FILE=\S+", "", variables)
    return f"""{START}
{install}
echo "== the backup, with a key and without"
{refused(start, units[0])}
says 'does not accept the credentials' bash -c {shlex.quote(status)}
rm /etc/elysiactl/key
{edit(units[0], "key", no_key)}
night

echo "== the drill, with a key and without"
{refused(drill, units[1])}
rm /etc/elysiactl/drill-key
{edit(units[1], "key", no_key)}
systemctl start elysiactl-drill
({without_key}elysiactl status)

echo "== a backup that has stopped is seen"
{edit(units[0], "slow", "[Service]" + chr(10) + "Environment=ELYSIACTL_RATE=1/s" + chr(10))}
systemctl start --no-block elysiactl-backup
({without_key}until says 'running' elysiactl jobs ls; do sleep 2; done)
systemctl stop elysiactl-backup
({without_key}says 'backup +Article' elysiactl jobs ls --unfinished; says 'jobs +.*Article' elysiactl status)
edit elysiactl-backup slow < /dev/null

echo "== a folder for metrics that cannot be written"
mkdir -p {Path(metrics).parent}
echo 'metrics_file = "{metrics}"' >> /etc/elysiactl/config.toml
night
says 'runs without these metrics' journalctl -u elysiactl-backup -n 20

echo "== other folders"
{folders}
sed -i -e '/^output/d' -e '/^metrics_file/d' /etc/elysiactl/config.toml
cat >> /etc/elysiactl/config.toml << 'END'
{settings}END
{"".join(edit(unit, "paths", paths) for unit in units)}
night
systemctl start elysiactl-drill
grep elysiactl_last_success_timestamp_seconds {metrics}
({without_key}says 'can restore Article' elysiactl status; says 'ok +drill' elysiactl status)
says '^elysiactl-backup$' stat -c %U {output}/Article_full_*
echo passed
"""


def add_program(root, program, target=None):
    """Copies a program and its libraries into the guest."""
    libraries = re.findall(r"(/\S+) \(0x", subprocess.run(["ldd", program], capture_output=True, text=True, check=False).stdout)
    for source, path in [(program, target or program), *((library, library) for library in libraries)]:
        copy = root / str(path).lstrip("/")
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, copy)


def build_guest(root, options):
    (root / "new").mkdir(parents=True)
    for name in ("bin", "lib"):
        (root / "usr" / name).mkdir(parents=True)
        (root / name).symlink_to(f"usr/{name}")
    for program in PROGRAMS:
        add_program(root, program)
    add_program(root, options.busybox, "/usr/bin/busybox")
    add_program(root, options.program, "/usr/bin/elysiactl")
    subprocess.run(["strip", root / "usr/bin/elysiactl"], check=True)
    for name in subprocess.check_output([options.busybox, "--list"], text=True).split():
        if not (root / "usr/bin" / name).exists():
            (root / "usr/bin" / name).symlink_to("busybox")
    units = {f"lib/systemd/system/{unit}": Path("/lib/systemd/system", unit).read_text() for unit in UNITS}
    for path, text in (FILES | units | {"root/steps.sh": steps()}).items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(text)
    (root / "init").chmod(0o755)
    shutil.copytree(ROOT / "deploy/systemd", root / "root/deploy/systemd")
    subprocess.run("find . | cpio --quiet -o -H newc -R 0:0 > ../initrd", shell=True, cwd=root, check=True)


def main():
    parser = common_parser(__doc__, server=None)
    kernel = max(Path("/boot").glob("vmlinuz-*"), default=None)
    parser.add_argument("--kernel", type=Path, default=kernel, required=not kernel, help="the file vmlinuz-… [default: in /boot]")
    busybox = shutil.which("busybox")
    parser.add_argument("--busybox", default=busybox, required=not busybox, help="a static binary [default: in PATH]")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        build_guest(Path(folder, "root"), options)
        machine = ["-accel", "tcg", "-nodefaults", "-nic", "none", "-display", "none", "-m", "1000", "-no-reboot"]
        boot = ["-kernel", options.kernel.resolve(), "-initrd", "initrd"]
        boot += ["-append", "console=ttyS0 quiet panic=-1 systemd.unit=steps.service"]
        logs = ["-serial", "file:console.log", "-serial", "file:steps.log"]
        try:
            subprocess.run(["qemu-system-x86_64", *machine, *boot, *logs], cwd=folder, check=True, timeout=900)
        finally:
            said = Path(folder, "steps.log").read_text()
            print(said or Path(folder, "console.log").read_text())
        assert said.splitlines()[-1:] == ["passed"], "a step has failed"


if __name__ == "__main__":
    main()
