# What happens to a commit. Replace the names that end in .lan. All keys: man ci-render
workspace: fresh
pull_credentials: {registry.lan: registry-pull}
stages:
  - name: build
    image: @build_image@
    run: |
      @build_script@
    artifacts: [@artifacts@, "@reports@/@report_files@"]
    junit: "@reports@/@report_files@"
  - name: gates
    image: registry.lan/bareplane-ci:@release@
    run: junit-gate '@reports@'
  - name: image
    image: registry.lan/bareplane-ci:@release@
    run: |
      login="$REGISTRY_USER@registry.lan=env:REGISTRY_PASSWORD"
      vulndb-build --pull registry.lan/security/vulndb:latest --key cosign.pub --login "$login" -o /tmp/vulns.db
      image-pipeline --db /tmp/vulns.db --policy scan-policy.yaml --key "$SIGNING_KEY" --chart @chart@ \
        @build_argument@. "registry.lan/@group@/@name@:git-$CI_COMMIT_SHORT_SHA" -- --login "$login" >image.ndjson
    secrets: {SIGNING_KEY: {file: signing-key}, REGISTRY: {login: registry-push}}
    secret_scope: signing
    artifacts: image.ndjson
    branches: @branch@
  - name: deploy
    image: registry.lan/bareplane-ci:@release@
    run: |
      login="$REGISTRY_USER@registry.lan=env:REGISTRY_PASSWORD"
      image=registry.lan/@group@/@name@
      digest=$(jq -r 'select(.record == "push").digest' image.ndjson)
      chart-push --repo https://git.lan/@group@/charts.git --token env:CHARTS_TOKEN --branch main -m '@name@ {changes}' --history \
        -- helm-bump release --key "$PWD/cosign.pub" --login "$login" \
        --image "$image:git-$CI_COMMIT_SHORT_SHA@$digest" @group@/@name@/values.yaml
      rollout-check --wait 10m --timeout 30m --namespace @group@ --deployment @name@ \
        --login "$login" --image "$image@$digest" image.ndjson
    secrets: {CHARTS_TOKEN: charts-token, KUBECONFIG: {file: kube-live}, REGISTRY: {login: registry-push}}
    deployment: production
    branches: @branch@
