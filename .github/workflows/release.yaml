name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  change:
    uses: ./.github/workflows/ci.yaml
  release:
    uses: ./.github/workflows/release-tests.yaml
  vulncheck:
    uses: ./.github/workflows/phases.yaml
    with: {phases: vulncheck, minutes: 20}
  publish:
    needs: [change, release, vulncheck]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: write # the GitHub release
      packages: write # the image and the chart
      id-token: write # keyless signing
      attestations: write # the provenance
    outputs:
      image: ${{ steps.push.outputs.name }}
    env:
      REPOSITORY: ${{ github.repository }}
      GH_TOKEN: ${{ github.token }}
    steps:
    - uses: actions/checkout@v7
      with:
        persist-credentials: false
    - uses: actions/setup-go@v7
      with:
        go-version: "1.26"
        check-latest: true
        cache: false
    - uses: mamba-org/setup-micromamba@v3
    - uses: sigstore/cosign-installer@v4.1.2
    - name: Check that the tag is the version of the source
      run: test "$GITHUB_REF_NAME" = "v$(hack/release/version)"
    - name: Build
      run: make release REGISTRY="ghcr.io/${GITHUB_REPOSITORY_OWNER,,}"
    - name: Push and sign the image and the chart
      id: push
      shell: bash # with pipefail
      run: |
        docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
        hack/release/publish | tee dist/pushed | xargs cosign sign --yes
        image=$(sed -n 1p dist/pushed)
        printf 'name=%s\ndigest=%s\n' "${image%@*}" "${image#*@}" >>"$GITHUB_OUTPUT"
    - name: Attest the provenance of the image
      uses: actions/attest@v4
      with:
        subject-name: ${{ steps.push.outputs.name }}
        subject-digest: ${{ steps.push.outputs.digest }}
        push-to-registry: true
        create-storage-record: false # only an organization's repository can have one
    - name: Attest the provenance of the files
      uses: actions/attest@v4
      with:
        subject-checksums: dist/release/checksums.txt
    - name: Sign the checksums
      working-directory: dist/release
      run: cosign sign-blob --yes --bundle checksums.txt.sigstore.json checksums.txt
    - name: Publish the files
      run: |
        awk -v version="${GITHUB_REF_NAME#v}" '/^## / {on = ($2 == version); next} on' CHANGELOG.md >dist/notes.md
        gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file dist/notes.md dist/release/*
  # GitHub can create a package as private even in a public repository. This job's runner has never logged in,
  # and the owner can rerun it without publishing again.
  anonymous-pull:
    needs: publish
    if: ${{ !github.event.repository.private }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions: {}
    env:
      IMAGE: ${{ needs.publish.outputs.image }}
    steps:
    - name: Pull the image and the chart without credentials
      run: |
        version=${GITHUB_REF_NAME#v}
        if ! docker pull "$IMAGE:$version" || ! helm pull "oci://${IMAGE%/*}/charts/kraft-operator" --version "$version"; then
          echo "::error::Users cannot pull this release. Make the packages kraft-operator and charts/kraft-operator public, and rerun only this job."
          exit 1
        fi
