name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/ci.yml
  compatibility:
    uses: ./.github/workflows/ci.yml
    with:
      command: .ci/nightly releases
  build:
    needs: [test, compatibility]
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm ci
      - name: Build and test the tarball
        run: |
          mkdir "$RUNNER_TEMP/release"
          npm pack --pack-destination "$RUNNER_TEMP/release"
          npm install --prefix "$RUNNER_TEMP/installed" "$RUNNER_TEMP"/release/*.tgz
          program="$(realpath "$RUNNER_TEMP/installed/node_modules/.bin/flotilla")"
          test "v$(node "$program" version -o raw)" = "$GITHUB_REF_NAME"
          FLOTILLA_TEST_PROGRAM="$program" npm test -- test/smoke
      - name: Build and test the image
        run: |
          image="flotilla:${GITHUB_REF_NAME#v}"
          docker build -f tools/deploy/Containerfile --build-arg "FLOTILLA_BUILD_COMMIT=$GITHUB_SHA" -t "$image" .
          docker run --detach --network host --workdir /var/lib/flotilla "$image" demo
          curl --fail --retry 30 --retry-delay 2 --retry-all-errors -X PUT -d hello http://127.0.0.1:8080/kv/greeting
          test "$(curl --fail --retry 5 --retry-all-errors http://127.0.0.1:8081/kv/greeting)" = hello
          docker save "$image" | gzip >"$RUNNER_TEMP/release/flotilla-image.tar.gz"
      - run: gh release create "$GITHUB_REF_NAME" --draft --notes 'See CHANGELOG.md.' "$RUNNER_TEMP"/release/*
        env:
          GH_TOKEN: ${{ github.token }}
