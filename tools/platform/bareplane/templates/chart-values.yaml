image:
  repository: registry.lan/@group@/@name@
  tag: unreleased  # set by the pipeline
replicas: 2
resources: {requests: {cpu: 100m, memory: 512Mi}, limits: {memory: 1Gi}}
# The port on which the application listens.
port: @port@
# Arguments of the application. They replace the image's CMD.
args: []
# Environment variables, as NAME: text.
env: @env@
# Secrets of the namespace. Each of their keys becomes an environment variable.
envFromSecrets: []
# Directories that the application writes to, beside /tmp. Each pod starts with empty ones.
writableDirectories: @writable@
