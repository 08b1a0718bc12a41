  - name: build@suffix@
    image: @build_image@
    run: |
      @build_script@
    artifacts: [@artifacts@, "@reports@/@report_files@"]
    junit: "@reports@/@report_files@"
  - name: gates@suffix@
    image: registry.lan/bareplane-ci:@release@
    run: delivery-stages --stage gates delivery@suffix@.conf
  - name: image@suffix@
    image: registry.lan/bareplane-ci:@release@
    run: delivery-stages --stage image delivery@suffix@.conf
    secrets: {SIGNING_KEY: {file: signing-key}, REGISTRY: {login: registry-push}}
    secret_scope: signing
    artifacts: delivery-reports/@name@
    branches: @branch@
  - name: deploy@suffix@
    image: registry.lan/bareplane-ci:@release@
    run: delivery-stages --stage deploy delivery@suffix@.conf
    secrets: {CHARTS_TOKEN: charts-token, KUBECONFIG: {file: kube-live}, REGISTRY: {login: registry-push}}
    deployment: production
    branches: @branch@
