// Runs a step of a shared library as Jenkins would, with a real shell, once for each command: jenkins_step.groovy
// FILE COMMAND… Those behind the word `unstable` are called with it. Prints what comes back.

def step = new GroovyShell().parse(new File(args[0]))
step.metaClass.sh = { Map what ->
    def done = ['sh', '-xe', '-c', what.script].execute()
    done.consumeProcessOutput(System.out, System.err)
    done.waitFor()
}
step.binding.env = System.getenv()
step.binding.docker = [image: { String name -> [inside: { Closure body -> println "in $name"; body() }] }]
step.metaClass.sleep = { Map what -> println "sleeps ${what.time}" }
step.metaClass.unstable = { String why -> println "unstable: $why" }
step.metaClass.error = { String why -> throw new IllegalStateException(why) }
def unstable = false
args.drop(1).each { run ->
    if (run == 'unstable') {
        unstable = true
        return
    }
    try {
        println step.call(unstable ? [run: run, unstable: true] : run)
    } catch (IllegalStateException error) {
        println "error: ${error.message}"
    }
}
