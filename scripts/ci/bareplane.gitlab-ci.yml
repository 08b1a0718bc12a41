# GitLab CI job templates that interpret the commands' exit statuses (bareplane(7)).
#
#   include: {project: platform/bareplane, file: scripts/ci/bareplane.gitlab-ci.yml}
#   variables: {BAREPLANE_IMAGE: "registry.lan/bareplane-ci:0.4.0"}
#   gate:
#     extends: .bareplane-image                     # status 1 fails the job
#     script: ["junit-gate '**/target/*-reports'"]
#   scan:
#     extends: [.bareplane-image, .advice]          # status 1 is a warning, and the pipeline continues
#     script: [scan-gate scan-policy.yaml scan.ndjson]
#   deploy:
#     extends: [.bareplane, .default-branch]        # in your own image; not for merge requests, tags or other branches
#     script: [sh deploy.sh]
#
# `just ci-image` builds and pushes the image.

.bareplane:
  # Status 3 is a transient failure.
  retry:
    max: 2
    exit_codes: [3]

.bareplane-image:
  extends: .bareplane
  image: $BAREPLANE_IMAGE

.advice:
  allow_failure:
    exit_codes: [1]

# CI_COMMIT_REF_NAME will not do: a tag, or the source branch of a fork's merge request, may have this name.
.default-branch:
  rules:
    - if: $CI_COMMIT_BRANCH && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
