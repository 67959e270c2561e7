#!/usr/bin/env bash
# Builds the files of a release in the directory dist; see docs/releases.md. Environment variables:
#   PLATFORMS  systems and processors; the default is Linux and macOS, each on amd64 and arm64
#   REGISTRY   the image is REGISTRY/mainstem:VERSION, and the packaged chart uses it; the default is localhost
#   PUSH       with the value 1, the script also pushes the image
#   DOCS_URL   URL of the directory docs; the alerts and the README of the packaged chart link to it
#   DIST       another directory for the files; it must be empty
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022

: "${PLATFORMS:=linux/amd64 linux/arm64 darwin/amd64 darwin/arm64}" "${REGISTRY:=localhost}" "${PUSH:=0}"
VERSION=$(cat VERSION)
export VERSION CGO_ENABLED=0 COPYFILE_DISABLE=1 # The last one stops tar on macOS from adding ._* metadata files.
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.46.0
cyclonedx=github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0
image=$REGISTRY/mainstem:$VERSION

fail() { echo "make release: $*" >&2; exit 1; }
step() { echo "[$SECONDS s] $*"; }
can_build_image() { [ -z "$image_obstacle" ]; }
pack() { tar --owner=0 --group=0 --numeric-owner -czf "$@"; }

for program in go npm tar gzip "${PYTHON:-python3}"; do command -v "$program" >/dev/null || fail "$program is missing; install it"; done
[[ $REGISTRY =~ ^[a-z0-9][a-z0-9._:/-]*[a-z0-9]$ && $REGISTRY != *//* ]] ||
  fail "REGISTRY is $REGISTRY; use a host and a path in lower case, such as registry.example.com/team"
for platform in $PLATFORMS; do
  [[ $platform =~ ^(linux|darwin)/(amd64|arm64)$ ]] ||
    fail "PLATFORMS contains $platform; use linux/amd64, linux/arm64, darwin/amd64 or darwin/arm64"
done
[[ ${DOCS_URL:=} =~ ^(https?://[A-Za-z0-9._~:/%@+-]+)?$ ]] ||
  fail "DOCS_URL is $DOCS_URL; use an http or https URL without a query"
image_obstacle=
command -v buildah >/dev/null || image_obstacle="buildah is missing. Install it on Linux; it needs no Docker engine."
[[ $PLATFORMS == *linux/* ]] || image_obstacle="PLATFORMS does not contain Linux."
if [ "$PUSH" = 1 ]; then
  can_build_image || fail "cannot push the image: $image_obstacle To push it with Docker, see docs/releases.md."
  [ "$REGISTRY" != localhost ] || fail "PUSH=1 needs a registry; add REGISTRY=registry.example.com/team"
fi

if [ -z "${DIST:-}" ]; then DIST=dist && rm -rf dist; fi
mkdir -p "$DIST"
DIST=$(cd "$DIST" && pwd)
[ -z "$(ls -A "$DIST")" ] || fail "$DIST is not empty; empty it, or use another DIST"
work=$(mktemp -d)
# buildah keeps its images in the temporary directory. Without root, only buildah can delete them.
buildah=(buildah --root "$work/images" --runroot "$work/run" --storage-driver vfs)
trap 'rm -rf "$work" 2>/dev/null || buildah unshare rm -rf "$work"' EXIT

# Prints the licences and notices of Go and of all modules in the program.
licences() {
  local format='{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}} {{.Dir}}{{end}}{{end}}'
  { echo "$(go env GOVERSION) $(go env GOROOT)" && go list -deps -f "$format" ./cmd/mainstem | sort -u; } |
    while read -r module directory; do
      printf '\n======== %s\n\n' "$module"
      find "$directory/" -maxdepth 1 -type f ! -name '*.go' \
        \( -iname '*licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' \) -exec cat {} +
    done
}

step "tools; the first run compiles nfpm and cyclonedx-gomod"
for tool in $nfpm $cyclonedx; do GOBIN=$work go install -trimpath -ldflags '-s -w' "$tool"; done

# This step also builds sdk/js/dist, which the manual contains for its examples.
step "npm packages"
(cd sdk/js && npm pack --silent --pack-destination "$DIST" >/dev/null)
[ -e "$DIST/mainstem-sdk-$VERSION.tgz" ] || fail "the version in sdk/js/package.json is not $VERSION; correct it"
PLATFORMS=$PLATFORMS deploy/npm/build.sh "$DIST"

step "wheel of the client"
sdk/python/setup.sh
(cd sdk/python && [ "$(.venv/bin/hatchling version)" = "$VERSION" ]) ||
  fail "the version in sdk/python/pyproject.toml is not $VERSION; correct it"
(cd sdk/python && .venv/bin/hatchling build --target wheel --directory "$DIST")

step "man pages"
go run -trimpath -ldflags "-s -w -X main.version=$VERSION" ./cmd/mainstem docs man "$work/man1"
gzip -9n "$work"/man1/*.1

for platform in $PLATFORMS; do
  os=${platform%/*} arch=${platform#*/}
  name=mainstem_${VERSION}_${os}_$arch
  files=$work/$name
  step "$platform: program; the first run takes a few minutes"
  GOOS=$os GOARCH=$arch go build -trimpath -ldflags "-s -w -X main.version=$VERSION" -o "$files/mainstem" ./cmd/mainstem
  GOOS=$os GOARCH=$arch licences >"$files/THIRD_PARTY_LICENSES"
  cp LICENSE NOTICE deploy/package/* "$files"
  cp -R "$work/man1" "$files"
  deploy/manual.sh "$files"
  pack "$DIST/$name.tar.gz" -C "$files" mainstem LICENSE NOTICE THIRD_PARTY_LICENSES man1 \
    CHANGELOG.md docs examples sdk deploy
  GOOS=$os GOARCH=$arch "$work/cyclonedx-gomod" bin -json -std -version "v$VERSION" -output "$DIST/$name.cdx.json" \
    "$files/mainstem"

  step "$platform: wheel and npm package"
  deploy/pypi/build.sh "$platform" "$files" "$DIST"
  deploy/npm/build.sh "$platform" "$files" "$DIST"
  [ "$os" = linux ] || continue

  step "$platform: packages"
  for format in deb rpm; do
    (cd "$files" && ARCH=$arch "$work/nfpm" package --packager $format --target "$DIST/$name.$format" >/dev/null)
  done
  can_build_image || continue

  step "$platform: image"
  IMAGE=$image-$arch PARTS=host ENGINE="${buildah[*]}" FILES=$files \
    deploy/image.sh --quiet --platform "$platform" --manifest "$image" >/dev/null
done
if can_build_image; then
  "${buildah[@]}" manifest push --quiet --all --format oci "$image" \
    "oci-archive:$DIST/mainstem_${VERSION}_image.tar:$image"
fi

step "chart with the image $image"
chart=deploy/helm/mainstem
cp -R $chart "$work/mainstem"
sed "s/^version:.*/version: $VERSION/; s/^appVersion:.*/appVersion: \"$VERSION\"/" $chart/Chart.yaml \
  >"$work/mainstem/Chart.yaml"
# The packaged chart contains no directory docs. Its links go to DOCS_URL, or else become plain text.
link='\1'
[ -z "$DOCS_URL" ] || link="[\\1](${DOCS_URL%/}/\\2)"
for file in values.yaml README.md; do
  sed -e "s|localhost/mainstem|$REGISTRY/mainstem|; s|docsURL: \"\"|docsURL: \"$DOCS_URL\"|" \
    -e 's|\[\([^]]*\)](\.\./\.\./\.\./docs/\([^)]*\))|'"$link|g" $chart/$file >"$work/mainstem/$file"
done
pack "$DIST/mainstem-$VERSION.tgz" -C "$work" mainstem

cp deploy/install.sh docs/openapi.yaml "$DIST"
(cd "$DIST" && if command -v sha256sum >/dev/null; then sha256sum -- *; else shasum -a 256 -- *; fi) >"$work/sums"
mv "$work/sums" "$DIST/checksums.txt"

if [ "$PUSH" = 1 ]; then
  step "push $image"
  "${buildah[@]}" manifest push --quiet --all --format v2s2 "$image" "docker://$image" # v2s2 keeps the health check
fi
step "release $VERSION is in $DIST"
ls "$DIST"
can_build_image || echo "The release contains no image: $image_obstacle" >&2
