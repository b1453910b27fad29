# shellcheck shell=bash
# Installs missing tools below target/tools. The other scripts source this file in the root of the repository.
tools=$PWD/target/tools
PATH=$PATH:$tools/usr/bin

# Unpacks a Debian package unless its program exists. Needs no root, and starts no service.
unpack() {
  local program=$1 package=$2
  command -v "$program" > /dev/null && return
  local apt=(apt-get -qq -o "Dir::State::Lists=$tools/lists" -o "Dir::Cache=$tools/cache" -o "APT::Sandbox::User=$(id -un)")
  mkdir -p "$tools"/{lists,cache/archives}/partial
  "${apt[@]}" update
  # Debian 13 has a package for promtool alone.
  (cd "$tools" && { "${apt[@]}" download "$program" 2> /dev/null || "${apt[@]}" download "$package"; })
  dpkg-deb --extract "$tools"/*.deb "$tools"
  rm "$tools"/*.deb
}

# Installs a subcommand of cargo unless it exists. conda-forge has it ready, whereas cargo needs minutes to compile it.
cargo_tool() {
  local name=$1 version=$2 installer
  PATH=$PATH:$tools/$name/bin
  command -v "$name" > /dev/null && return
  for installer in micromamba conda; do
    command -v "$installer" > /dev/null || continue
    "$installer" create --quiet --yes --prefix "$tools/$name" --override-channels --channel conda-forge "$name=$version" && return
  done
  cargo install --locked --debug --root "$tools/$name" "$name@$version"
}

# Unpacks jq and its two libraries unless jq exists. A script takes its place, and tells it where the libraries are.
unpack_jq() {
  command -v jq > /dev/null && return
  local package libraries
  for package in libonig5 libjq1 jq; do unpack "$package" "$package"; done
  libraries=("$tools"/usr/lib/*/libjq.so.1)
  mv "$tools/usr/bin/jq" "$tools/usr/lib/jq"
  printf '#!/bin/bash\nLD_LIBRARY_PATH=%q exec %q "$@"\n' "${libraries[0]%/*}" "$tools/usr/lib/jq" > "$tools/usr/bin/jq"
  chmod 755 "$tools/usr/bin/jq"
}
