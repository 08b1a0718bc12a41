# GitLab CI job templates that interpret the commands' exit statuses (bareplane(7)).
#
#   include: {project: platform/bareplane, file: scripts/ci/bareplane.gitlab-ci.yml}
#   gate:
#     extends: .bareplane                   # status 1 fails the job
#     script: [junit-gate target/surefire-reports/*.xml]
#   scan:
#     extends: [.bareplane, .advice]        # status 1 is a warning, and the pipeline continues
#     script: [scan-gate report.json]
#   deploy:
#     extends: [.bareplane, .default-branch]  # not for merge requests, tags or other branches
#     script: [sh deploy.sh]

.bareplane:
  # Status 3 is a transient failure.
  retry:
    max: 2
    exit_codes: [3]

.advice:
  allow_failure:
    exit_codes: [1]

# CI_COMMIT_REF_NAME will not do: a tag, or the source branch of a fork's merge request, may have this name.
.default-branch:
  rules:
    - if: $CI_COMMIT_BRANCH && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
