#!/usr/bin/env bash
# The steps that build and publish a release. Each takes the variables of the make target that runs it.
#   tools/release/steps.sh STEP BIN     BIN holds the virtual environment's programs
set -euo pipefail

step=$1 bin=$2
: "${PYTHONS=3.15}" "${MACHINES=x86_64 aarch64}" "${REGISTRY=localhost}" "${COMPILE=1}" "${TAG=}" "${INDEX=}"
version=$(sed -n 's/^__version__ = "\(.*\)"/\1/p' zetcd/__init__.py)
api_version=$(sed -n 's/^API_VERSION: Final = "\(.*\)"/\1/p' zetcd/common/version.py)
# Each image's stage in the Containerfile, and its name. kubeadm expects an image named etcd, and selects its flags
# based on the version in the tag.
images=("zetcd=$REGISTRY/zetcd:$version" "kubeadm=$REGISTRY/etcd:$api_version-zetcd.$version")

fail() {
  echo "zetcd: $1" >&2
  exit 1
}

# Identifies what the files and images of a release were built from.
built_from() { echo "$(git describe --always --dirty --exclude '*') for $REGISTRY"; }

need_built() {
  [ "$(cat "build/released-$1" 2>/dev/null)" = "$(built_from)" ] || fail "first run make $2 REGISTRY=$REGISTRY on this commit"
}

log_in() {
  [ -z "${REGISTRY_PASSWORD:-}" ] ||
    "$@" login --username "$REGISTRY_USER" --password-stdin "${REGISTRY%%/*}" <<<"$REGISTRY_PASSWORD"
}

case $step in
  wheels)
    for python in $PYTHONS; do
      for machine in $MACHINES; do
        echo "zetcd: the wheel for Python $python on $machine"
        "$bin/python" -m tools.release.wheels dist/all/zetcd-"$version"-cp"${python/./}"-*_"$machine".whl ||
          ZETCD_COMPILE=1 ZETCD_MACHINE=$machine "$bin/uv" build --wheel --python "$python" \
            --build-constraints requirements-dev.lock --out-dir dist/all
      done
    done
    ;;
  image)
    read -ra engine <<<"${ENGINE-$(command -v buildah || command -v podman || command -v docker)}"
    [ ${#engine[@]} != 0 ] || fail "install buildah, podman or docker"
    for image in "${images[@]}"; do
      BUILDAH_LAYERS=true "${engine[@]}" build --file deploy/Containerfile --build-arg COMPILE="$COMPILE" \
        ${BASE:+--build-arg "BASE=$BASE"} --target "${image%%=*}" --tag "${image#*=}" .
      echo "zetcd: built ${image#*=}"
    done
    ;;
  release)
    rm -f build/released-*
    "$bin/python" -m tools.release "$REGISTRY"
    built_from >build/released-files
    ;;
  release-images)
    need_built files release
    for image in "${images[@]}"; do
      name=${image#*=}
      buildah manifest rm "$name" >/dev/null 2>&1 || buildah rmi "$name" >/dev/null 2>&1 || true
      for machine in $MACHINES; do
        machine=${machine/x86_64/amd64}
        buildah build --layers --file deploy/Containerfile --build-arg COMPILE=0 --build-arg WHEELS=1 \
          ${BASE:+--build-arg "BASE=$BASE"} --platform "linux/${machine/aarch64/arm64}" --target "${image%%=*}" --manifest "$name" .
      done
    done
    built_from >build/released-images
    ;;
  check-tag)
    mkdir -p build
    "$bin/python" -m tools.release.notes "$TAG" >build/notes.md
    if [ "$(git rev-parse --quiet --verify "$TAG^{commit}")" != "$(git rev-parse HEAD)" ] || ! git diff --quiet HEAD; then
      fail "check out the tag $TAG without local changes"
    fi
    ;;
  publish)
    # A package index never replaces a file, so the packages go last. Each part can run again after a failure.
    all="images charts site files packages"
    read -ra parts <<<"${PARTS:-$all}"
    for part in "${parts[@]}"; do
      [[ " $all " = *" $part "* ]] || fail "there is no part $part; choose PARTS from: $all"
      [ "$part" != packages ] || [ -n "$INDEX" ] || fail "set INDEX to pypi, or to the upload URL of another package index"
    done
    need_built files release
    (cd dist/release && sha256sum --check --quiet SHA256SUMS)
    for part in "${parts[@]}"; do "$0" "publish-$part" "$bin"; done
    ;;
  publish-images)
    need_built images release-images
    log_in buildah
    for image in "${images[@]}"; do buildah manifest push --all "${image#*=}" "docker://${image#*=}"; done
    ;;
  publish-charts)
    log_in helm registry
    for chart in dist/release/*.tgz; do helm push "$chart" "oci://$REGISTRY/charts"; done
    ;;
  publish-site)
    # The branch gh-pages holds only the latest site, in a commit by the author of the release.
    site=${SITE-$(git remote get-url origin)}
    name=$(git log -1 --format=%an) email=$(git log -1 --format=%ae)
    export GIT_DIR=$PWD/build/site.git GIT_WORK_TREE=$PWD/build/site
    rm -rf "$GIT_DIR"
    touch build/site/.nojekyll
    git init --quiet --initial-branch gh-pages
    git add --all
    git -c user.name="$name" -c user.email="$email" commit --quiet --message "Publish the manual of $TAG"
    git -c credential.helper='!gh auth git-credential' push --quiet --force "$site" gh-pages
    ;;
  publish-files)
    if gh release view "$TAG" >/dev/null 2>&1; then
      gh release upload --clobber "$TAG" dist/release/*
    else
      gh release create --title "zetcd $version" --notes-file build/notes.md "$TAG" dist/release/*
    fi
    ;;
  publish-packages)
    index=()
    [ "$INDEX" = pypi ] || index=(--publish-url "$INDEX")
    "$bin/uv" publish "${index[@]}" dist/release/*.whl dist/release/*.tar.gz
    ;;
  *) fail "there is no step $step" ;;
esac
