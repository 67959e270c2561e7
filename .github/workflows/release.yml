# Tests a tag, builds the release, pushes the image and publishes the files and the packages. See docs/design/releasing.md.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Compare the tag with VERSION and CHANGELOG.md
        run: |
          if [ "$GITHUB_REF_NAME" != "v$(cat VERSION)" ] || ! grep -qxF "## $(cat VERSION)" CHANGELOG.md; then
            echo "VERSION or CHANGELOG.md does not match $GITHUB_REF_NAME. Update them, and create the tag again."
            exit 1
          fi

  test:
    needs: version
    uses: ./.github/workflows/release-check.yml

  release:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with: {go-version: "1.26", check-latest: true, cache: false}
      - name: Log in to the registry
        env:
          REGISTRY: ${{ vars.REGISTRY }}
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          : "${REGISTRY:?set this variable of the repository; see docs/design/releasing.md}"
          buildah login --username "$REGISTRY_USER" --password-stdin "${REGISTRY%%/*}" <<<"$REGISTRY_PASSWORD"
      - name: Follow the README with the packaged program
        run: make release && test/tour.sh dist
      - name: Build the files for the registry and push the image
        env:
          REGISTRY: ${{ vars.REGISTRY }}
          DOCS_URL: ${{ github.server_url }}/${{ github.repository }}/blob/${{ github.ref_name }}/docs
        run: make release PUSH=1
      - name: Publish the files
        env:
          GH_TOKEN: ${{ github.token }}
          PRERELEASE: ${{ contains(github.ref_name, '-') }} # A release candidate must not become the latest release.
        run: |
          awk -v version="$(cat VERSION)" '/^## / { found = $2 == version; next } found' CHANGELOG.md |
            gh release create "$GITHUB_REF_NAME" --verify-tag --prerelease="$PRERELEASE" --notes-file - dist/*

  # A separate job can be repeated with the same files if a registry fails.
  packages:
    needs: release
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
      id-token: write # for trusted publishing to npm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7 # Trusted publishing needs npm 11.5.1 or later.
        with: {node-version: "24", check-latest: true, package-manager-cache: false}
      - name: Download the wheels and the npm packages
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release download "$GITHUB_REF_NAME" --dir dist --pattern '*.whl' --pattern '*.tgz'
      - name: Publish them in each registry that is set up
        env:
          PYPI_TOKEN: ${{ secrets.PYPI_TOKEN }}
          NPM_PUBLISH: ${{ vars.NPM_PUBLISH }}
        run: deploy/publish.sh dist

  npm-branch:
    needs: release
    if: ${{ !contains(github.ref_name, '-') }} # not for a prerelease
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Push the JavaScript client to the branch npm
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release download "$GITHUB_REF_NAME" --dir dist --pattern 'mainstem-sdk-*.tgz'
          gh auth setup-git
          deploy/npm/branch.sh dist/mainstem-sdk-*.tgz "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
