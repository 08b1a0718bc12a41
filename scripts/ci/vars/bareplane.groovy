// A Jenkins step that interprets the commands' exit statuses (bareplane(7)).
//
//   bareplane 'junit-gate "**/target/*-reports"'                          status 1 fails the stage
//   bareplane run: 'scan-gate scan-policy.yaml scan.ndjson', unstable: true   status 1 marks it unstable, and continues
//
// The command runs in the image of `image:` or of the variable BAREPLANE_IMAGE, with the Docker Pipeline plugin;
// `just ci-image` builds it. Without either, it runs on the agent.
//
// To install it, add this repository with the library path scripts/ci under Manage Jenkins, System, Global Trusted
// Pipeline Libraries, or copy this file to vars/ of your own library. Returns whether the command exited with 0.

boolean call(String run) { call(run: run) }

boolean call(Map options) {
    // A shell without a command succeeds, and Groovy prints an unset variable as `null`.
    if ("${options.run}".trim() in ['', 'null']) { error('bareplane: the command is empty: is a variable unset?') }
    String image = options.image ?: env.BAREPLANE_IMAGE
    // Jenkins' trace would show the contents of secret files. It does not trace a script that names its shell.
    String untraced = "${options.run}".startsWith('#!') ? options.run : "set +x\n${options.run}"
    int tries = options.tries ?: 4
    int status = 3
    for (int attempt = 0; status == 3 && attempt < tries; attempt++) {
        // Status 3 is a transient failure.
        if (attempt > 0) { sleep(time: 15 * attempt, unit: 'SECONDS') }
        Closure command = { status = sh(script: untraced, returnStatus: true) }
        if (image) { docker.image(image).inside(command) } else { command() }
    }
    if (status == 0) { return true }
    String reason = [1: 'the check failed', 2: 'invalid arguments or input', 3: 'a server is unavailable'][status]
    String message = "${options.run}: ${reason ?: 'it failed'} (status ${status})"
    if (status == 1 && options.unstable) {
        unstable(message)
        return false
    }
    error(message)
}
