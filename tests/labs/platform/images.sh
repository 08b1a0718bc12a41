# shellcheck shell=bash
# Assembles third parties' images from programs of this machine, and pushes them to the site's registry.

REGISTRY_API=http://127.0.0.1:5000/v2

# add_programs ROOT PROGRAM…: copies them to ROOT/usr/bin, with their libraries. Those of /usr/lib keep their path.
add_programs() {
  local program
  mkdir -p "$1"/usr/{bin,lib,lib64} && install -d -m 1777 "$1/tmp"
  for program in bin lib lib64; do ln -sfn usr/$program "$1/$program"; done
  for program in "${@:2}"; do
    [[ $program == /* ]] || program=$(type -P "$program")
    case $program in
      /usr/lib/*) install -D "$program" "$1$program" ;;
      *) install "$program" "$1/usr/bin" ;;
    esac
    # ldd omits the loader of a position-independent Go program.
    system_ldd "$program" 2>/dev/null | grep -o '/[^ ]*' || echo /lib64/ld-linux-x86-64.so.2
  done | sort -u | tar -chT - 2>/dev/null | tar -x --keep-directory-symlink -C "$1"
}

# push_blob REPOSITORY FILE TYPE: prints its descriptor. Layers are not compressed, which saves the hosts minutes.
push_blob() {
  local digest location
  digest=sha256:$(openssl sha256 -r "$2" | cut -c1-64)
  location=$(curl -fsS -X POST -w '%header{location}' "$REGISTRY_API/$1/blobs/uploads/")
  curl -fsS -T "$2" "$location&digest=$digest"
  jq -n --arg digest "$digest" --arg type "$3" --argjson size "$(stat -c %s "$2")" '{mediaType: "application/vnd.oci.image.\($type)", $digest, $size}'
}

# push_image REPOSITORY:TAG ENTRYPOINT LAYER…: a layer is a tar file or a directory. IMAGE_USER sets the user.
push_image() {
  local layer layers config
  layers=$(for layer in "${@:3}"; do
    [ ! -d "$layer" ] || { tar -cf layer.tar -C "$layer" . && layer=layer.tar; }
    push_blob "${1%:*}" "$layer" layer.v1.tar
  done | jq -s .)
  jq --arg entrypoint "$2" --arg User "${IMAGE_USER:-}" '{architecture: "amd64", os: "linux", rootfs: {type: "layers", diff_ids: map(.digest)},
    config: {Entrypoint: [$entrypoint], $User, Env: ["PATH=/usr/sbin:/usr/bin:/sbin:/bin:/opt/java/bin"]}}' <<<"$layers" >config.json
  config=$(push_blob "${1%:*}" config.json config.v1+json)
  jq --argjson config "$config" '{schemaVersion: 2, mediaType: "application/vnd.oci.image.manifest.v1+json", $config, layers: .}' <<<"$layers" |
    curl -fsS -X PUT -H 'content-type: application/vnd.oci.image.manifest.v1+json' --data-binary @- "$REGISTRY_API/${1%:*}/manifests/${1##*:}"
}

# push_programs REPOSITORY:TAG PROGRAM…: an image with these, and with what the directory `root` has. It runs the first.
push_programs() { add_programs root "${@:2}" && push_image "$1" "${2##*/}" root && rm -r root; }

# for_each_calico_image COMMAND: calls it with the name, the entry point and the directory of each image in $CALICO.
for_each_calico_image() {
  local image
  while read -r -u 4 image; do
    case $image in
      */node:*) "$1" "$image" start_runit "$CALICO/node" ;;
      */calico:*) IMAGE_USER=10001 "$1" "$image" /usr/bin/calico "$CALICO/calico" ;;
      */third-party-cni-plugins:*) "$1" "$image" /usr/local/bin/install-cni-plugins "$CALICO/third-party-cni-plugins" ;;
      *) die 2 "$image is no image of Calico 3.33" ;;
    esac
  done 4< <(sed -n 's/^ *image: //p' "$CALICO/calico.yaml" | sort -u)
}
push_calico_image() { push_image "${1#*/}" "${@:2}"; }

# import_programs IMAGE PROGRAM…: gives each node of a lab without a registry an image with these. It runs the first.
import_programs() { add_programs root "${@:2}" && import_tree "$1" "/usr/bin/${2##*/}" root && rm -r root; }

# import_tree IMAGE ENTRYPOINT DIR: the same for the files of a directory. IMAGE_HOSTS names other hosts than the workers.
import_tree() (
  local name
  mkdir archive && tar -cf archive/layer.tar -C "$3" . && cd archive || exit
  jq -n --arg program "$2" --arg User "${IMAGE_USER:-}" --arg digest "sha256:$(openssl sha256 -r layer.tar | cut -c1-64)" '{architecture: "amd64", os: "linux",
    rootfs: {type: "layers", diff_ids: [$digest]}, config: {Entrypoint: [$program], $User}}' >config.json
  jq -n --arg image "$1" '[{Config: "config.json", RepoTags: [$image], Layers: ["layer.tar"]}]' >manifest.json
  for name in ${IMAGE_HOSTS:-$(lab_hosts worker)}; do
    tar -c manifest.json config.json layer.tar | hosts exec "$name" ctr -n k8s.io images import - >/dev/null
  done
  cd .. && rm -r archive
)

publish_images() (
  local words name git=(/usr/bin/git /usr/lib/git-core/git{,-remote-https})
  mkdir images && cd images || exit
  while read -ra words -u 3; do
    name=${words[0]##*/}
    push_image "${words[0]#*/}" "${name%:*}" "${words[@]:1}"
  done 3< <(jq -r --arg dir "$IMAGES/archive/" '.[] | [.RepoTags[0], $dir + .Layers[]] | join(" ")' "$IMAGES/archive/manifest.json")
  if [ -n "${CALICO:-}" ]; then
    for_each_calico_image push_calico_image
  else
    push_image pod-network:lab sh "$IMAGES"/archive/{base,busybox}.tar
  fi
  push_programs library/traefik:lab "$TRAEFIK/bin/traefik"
  for name in rancher/local-path-provisioner metallb/{controller,speaker}; do push_programs "$name:lab" "$ORACLES/addons/${name#*/}"; done
  mkdir -p root/{app/config/{ssh,gpg/{source,keys}},home/argocd/cmp-server/plugins}
  push_programs argoproj/argocd:lab "$ARGOCD_PREFIX/bin/argocd" "$HELM/bin/helm" redis-server sh "${git[@]}"
  jlink --add-modules jdk.httpserver --no-header-files --no-man-pages --output root/opt/java
  add_programs root sh
  cp -L /usr/lib/x86_64-linux-gnu/lib{stdc++.so.6,m.so.6,gcc_s.so.1,z.so.1,dl.so.2,pthread.so.0,rt.so.1} root/usr/lib/x86_64-linux-gnu
  push_image library/eclipse-temurin:25-jre java root
  cd .. && rm -r images
)

# package_charts DIRECTORY CHART…: the stand-ins have upstream's names and versions, so that only the repository differs.
package_charts() {
  local chart
  [ -d chart-sources ] || cp -r "$ROOT/tests/labs/platform/charts" chart-sources
  for chart in "${@:2}"; do
    cp chart-sources/rbac.yaml "chart-sources/$chart/templates" && helm package "chart-sources/$chart" --destination "$1" >/dev/null
  done
}

publish_charts() {
  local kind
  cp -r "$ROOT/tests/labs/platform/charts" chart-sources
  mkdir chart-sources/metallb/crds
  for kind in BFDProfile BGPAdvertisement Community IPAddressPool L2Advertisement Service{BGP,L2}Status; do print_crd metallb.io "$kind" v1beta1; done |
    cat - <(print_crd metallb.io BGPPeer v1beta2,v1beta1) | jq -r '.spec.versions[].subresources.status = {} | "---", tojson' >chart-sources/metallb/crds/all.yaml
  mkdir chart-sources/argo-cd/crds && sed -s '1i ---' "$ARGOCD_CRDS"/*-crd.yaml >chart-sources/argo-cd/crds/all.yaml
  package_charts site/charts traefik local-path-provisioner argo-cd metallb
  helm repo index site/charts
}
