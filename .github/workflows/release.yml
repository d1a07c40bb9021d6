# Publishes the release of a tag `vVERSION`: see RELEASING.md.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  AYDER_REPOSITORY: ${{ github.server_url }}/${{ github.repository }}
  AYDER_REGISTRY: ${{ vars.AYDER_REGISTRY }}

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  nightly:
    uses: ./.github/workflows/nightly.yml

  # This job runs the code of dependencies, so it has neither secrets nor the right to sign.
  build:
    runs-on: ubuntu-24.04
    # The bytes of the executables depend on the C compiler: here Debian 12's.
    container: node:20-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory '*'
      - name: Check that the tag is the version, and that the changelog has it
        run: |
          version=$(node -p 'require("./package.json").version')
          test "$GITHUB_REF_NAME" = "v$version"
          grep -qxF "## $version" CHANGELOG.md
      - run: apt-get update && apt-get install -y --no-install-recommends gcc-aarch64-linux-gnu g++-aarch64-linux-gnu libc6-dev-arm64-cross python3-venv
      - run: npm run audit
      - run: npm run release -- --complete
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: dist/release

  # Like `build`, this job has no secrets. Each architecture builds on its own machine, and starts its image once.
  image:
    strategy:
      matrix:
        architecture: [amd64, arm64]
        suffix: ["", -musl]
    runs-on: ${{ matrix.architecture == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    env:
      SUFFIX: ${{ matrix.suffix }}
      ARCHITECTURE: ${{ matrix.architecture }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Build, start and save the image
        run: |
          tag=${GITHUB_REF_NAME#v}$SUFFIX-$ARCHITECTURE
          image=${AYDER_REGISTRY:?Set the Actions variable AYDER_REGISTRY}/ayder:$tag
          docker build --file "Dockerfile${SUFFIX/-/.}" --tag "$image" --build-arg "AYDER_COMMIT=${GITHUB_SHA::12}" \
            --label "org.opencontainers.image.source=$AYDER_REPOSITORY" \
            --label "org.opencontainers.image.version=${GITHUB_REF_NAME#v}" .
          docker run --detach --name node --read-only --cap-drop ALL --env RF_HTTP_INSECURE=1 "$image"
          timeout 60 sh -c 'until docker exec node ayder healthcheck; do sleep 1; done' || { docker logs node; exit 1; }
          docker save --output "$tag.tar" "$image"
      - uses: actions/upload-artifact@v4
        with:
          name: image${{ matrix.suffix }}-${{ matrix.architecture }}
          path: "*.tar"

  github:
    needs: [test, nightly, build, image]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      id-token: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - uses: sigstore/cosign-installer@v3
      - name: Sign the checksums
        run: |
          sha256sum --check SHA256SUMS
          cosign sign-blob --yes --bundle SHA256SUMS.sigstore.json SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" ./* --verify-tag --title "Ayder ${GITHUB_REF_NAME#v}" --notes-file NOTES.md
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

  # The chart comes last, so that it never names an image that is missing.
  registry:
    needs: github
    runs-on: ubuntu-24.04
    permissions:
      packages: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - uses: azure/setup-helm@v4
      - name: Log in
        run: |
          printenv PASSWORD | docker login "${AYDER_REGISTRY%%/*}" --username "$USERNAME" --password-stdin
          printenv PASSWORD | helm registry login "${AYDER_REGISTRY%%/*}" --username "$USERNAME" --password-stdin
        env:
          USERNAME: ${{ secrets.REGISTRY_USER || github.actor }}
          # The workflow's own token goes only to GitHub's registry.
          PASSWORD: ${{ secrets.REGISTRY_TOKEN || (startsWith(vars.AYDER_REGISTRY, 'ghcr.io/') && github.token) || '' }}
      - name: Publish the images and the chart
        run: |
          version=${GITHUB_REF_NAME#v}
          for tag in "$version" "$version-musl"; do
            image=$AYDER_REGISTRY/ayder:$tag
            for architecture in amd64 arm64; do
              docker load --input "$tag-$architecture.tar"
              docker push "$image-$architecture"
            done
            docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
          done
          helm push "ayder-chart-$version.tgz" "oci://$AYDER_REGISTRY/charts"

  # One job for each package, so that a failed one can run again alone: npm accepts a version only once.
  npm:
    needs: github
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        package: [ayder, ayder-client]
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - name: Publish
        run: |
          registry=$(npm config get registry)
          npm config set "${registry#https:}:_authToken" "$NPM_TOKEN"
          npm publish "./${{ matrix.package }}-${GITHUB_REF_NAME#v}.tgz" --provenance --access public
        env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}

  # PyPI trusts this workflow by its identity, so there is no token.
  pypi:
    needs: github
    runs-on: ubuntu-24.04
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - run: mkdir dist && mv ./*.whl "ayder-${GITHUB_REF_NAME#v}.tar.gz" dist
      - uses: pypa/gh-action-pypi-publish@release/v1
