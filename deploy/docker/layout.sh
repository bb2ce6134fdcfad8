# shellcheck shell=bash
# An OCI layout in a temporary folder, for the scripts `image` and `index`.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
blobs=$work/image/blobs/sha256
mkdir -p "$blobs"

pack() { tar --sort=name --format=ustar --mtime="@$SOURCE_DATE_EPOCH" --numeric-owner "$@"; }
digest() { sha256sum <"$1" | cut -d' ' -f1; }
# descriptor FILE TYPE: stores the file as a blob, and prints the fields that refer to it.
descriptor() {
  local name
  name=$(digest "$1")
  cp "$1" "$blobs/$name"
  printf '"mediaType": "application/vnd.oci.image.%s", "digest": "sha256:%s", "size": %s' "$2" "$name" "$(stat -c %s "$1")"
}

# index MANIFESTS
index() { printf '{"schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": [\n%s\n]}\n' "$1"; }

# finish VERSION FIELDS OUT FILE…: packs the layout and further files. The fields refer to the image.
finish() {
  # containerd knows an image by its full name. Docker shortens this one to `trine`.
  local names="\"io.containerd.image.name\": \"docker.io/library/trine:$1\", \"org.opencontainers.image.ref.name\": \"$1\""
  index "{$2, \"annotations\": {$names}}" >"$work/image/index.json"
  echo '{"imageLayoutVersion": "1.0.0"}' >"$work/image/oci-layout"
  pack --create --file "$3" --directory "$work/image" --owner=0 --group=0 blobs index.json "${@:4}" oci-layout
}
