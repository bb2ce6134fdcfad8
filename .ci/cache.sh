# shellcheck shell=bash
# The gate's cache. It only saves time, so no trouble with it may fail a gate. Needs .ci/common.sh.
#
#   gate-builds/NAME-KEY-CHECKSUM.tar   the built dependencies of one of Cargo's folders
#   gate-tools/                         the tools of .ci/setup
#   slices.txt                          the last run of each slice (.ci/slices.sh)

CACHE_BYTES_MAX=15000000000

# Exports TRINE_CACHE as an absolute path. It is empty if the folder cannot hold programs, or if the caller has set it so.
open_cache() {
  local folder=${TRINE_CACHE-${HOME:+$HOME/.cache/trine}} probe=''
  export TRINE_CACHE=''
  if [ -z "$folder" ]; then return; fi
  if mkdir -p "$folder"/gate-{builds,tools} && probe=$(mktemp -p "$folder") && echo true >"$probe" && chmod +x "$probe" && "$probe"; then
    TRINE_CACHE=$(realpath "$folder")
  else
    echo "cache: $folder cannot be used, so this run remembers nothing; set TRINE_CACHE to another folder"
  fi
  rm -f "$probe"
}

cache_bytes() {
  { du -scB1 "$TRINE_CACHE"/gate-{builds,tools} 2>/dev/null || true; } | tail -n 1 | cut -f1
}

trim_cache() {
  local part
  for part in builds tools; do
    if [ -n "$TRINE_CACHE" ] && [ "$(cache_bytes)" -gt "$CACHE_BYTES_MAX" ]; then
      echo "cache: over $CACHE_BYTES_MAX bytes, removing the $part"
      rm -rf "$TRINE_CACHE/gate-$part"/* || true
    fi
  done
}

# Cargo checks each restored crate again, so a key that misses an input costs only time.
cache_key() {
  {
    rustc -vV
    cc --version
    echo "${RUSTFLAGS:-} ${CARGO_HOME:-}"
    cat Cargo.lock Cargo.toml chaos-tests/features/Cargo.toml
  } 2>/dev/null | sha256sum | cut -c1-16 || true
}

checksum() { cksum <"$1" | tr ' ' .; }

# restore_build NAME FOLDER: fills a folder such as target/debug, unless it exists.
restore_build() {
  local archive
  if [ -z "$TRINE_CACHE" ] || [ -e "$2" ]; then return; fi
  for archive in "$TRINE_CACHE/gate-builds/$1-$(cache_key)"-*.tar; do
    if [ ! -e "$archive" ]; then break; fi
    rm -rf "$2.part"
    if [ "${archive##*-}" = "$(checksum "$archive").tar" ] && mkdir -p "$2.part" && tar -xf "$archive" -C "$2.part"; then
      mv "$2.part" "$2"
      echo "cache: $1: warm"
      return
    fi
    echo "cache: $archive cannot be unpacked, removing it"
    rm -rf "$archive" "$2.part" || true
  done
  echo "cache: $1: cold"
}

# dependency_files FOLDER: leaves the workspace's own crates out, because they hold paths of this checkout, and Cargo
# would judge them only by the times of their sources.
dependency_files() (
  members=$(cargo tree --locked --workspace --depth 0 --prefix none | awk 'NF {print $1}' | paste -sd'|') && cd "$1" &&
    find build -mindepth 1 -maxdepth 1 | grep -vxE "build/($members)"
)

# write_archive STEM FOLDER: an archive gets its name only once it is whole. The posix format keeps the exact times that Cargo compares.
write_archive() {
  local files bytes part=$1.part
  files=$(dependency_files "$2") && bytes=$(cd "$2" && tr '\n' '\0' <<<"$files" | du -scB1 --files0-from=- | tail -n 1 | cut -f1) &&
    [ $(($(cache_bytes) + bytes)) -le "$CACHE_BYTES_MAX" ] &&
    tar --format=posix -cf "$part" -C "$2" --files-from=- <<<"$files" && mv "$part" "$1-$(checksum "$part").tar" && return
  rm -f "$part"
  return 1
}

# save_build NAME FOLDER: keeps the folder's dependencies, and removes those of all other keys.
save_build() {
  local key builds=$TRINE_CACHE/gate-builds
  if [ -z "$TRINE_CACHE" ]; then return; fi
  key=$(cache_key)
  (
    flock 9 && find "$builds" -type f ! -name "*-$key-*.tar" -delete &&
      { [ -n "$(find "$builds" -name "$1-*")" ] || write_archive "$builds/$1-$key" "$2"; }
  ) 9>"$builds.lock" || echo "cache: $1 is not saved, because it does not fit or cannot be written"
}
