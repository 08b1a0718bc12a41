// A step for Jenkins that knows what the commands' statuses mean (bareplane(7)).
//
//   bareplane 'junit-gate target/surefire-reports/*.xml'       a no fails the stage
//   bareplane run: 'scan-gate report.json', unstable: true     a no marks it unstable, and the pipeline goes on
//
// Where it is there: Manage Jenkins, System, Global Trusted Pipeline Libraries, this repository with the
// library path scripts/ci; or copy it to vars/ of a library of yours. It gives back whether the answer was yes.

boolean call(String run) { call(run: run) }

boolean call(Map what) {
    // A shell without a command succeeds, and Groovy prints an unset variable as `null`.
    if ("${what.run}".trim() in ['', 'null']) { error('bareplane: the command is empty: is a variable unset?') }
    int tries = what.tries ?: 4
    int status = 3
    for (int tried = 0; status == 3 && tried < tries; tried++) {
        // 3 means that running it again may work.
        if (tried > 0) { sleep(time: 15 * tried, unit: 'SECONDS') }
        status = sh(script: what.run, returnStatus: true)
    }
    if (status == 0) { return true }
    String why = [1: 'the answer is no', 2: 'something is wrong in how it is used', 3: 'somebody does not answer'][status]
    String said = "${what.run}: ${why ?: 'it failed'} (status ${status})"
    if (status == 1 && what.unstable) {
        unstable(said)
        return false
    }
    error(said)
}
