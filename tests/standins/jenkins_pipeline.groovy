// Runs declarative pipelines as builds of a Jenkins multibranch job: jenkins_pipeline.groovy BUILD…
//
// A model of the plugins Pipeline: Declarative, Durable Task, Docker Pipeline, Credentials Binding, Milestone and JUnit,
// with real Groovy, Git, shells and Ant patterns. It rejects directives and steps that it does not know. Services, locks,
// timeouts and approvals are only recorded; parallel stages run one after the other, each in its own workspace.
//
// BUILD is a directory with the file build.properties:
//
//   repository     a Git repository; its HEAD is built, with its Jenkinsfile
//   agent          the directory of the workspaces, which outlive the build
//   credentials    a directory with a file for each ID; a login is two lines
//   reject         if set, no input is approved
//   user           if set, the agent's UID, and images run in Docker on the host's network; else they are only recorded
//   env.NAME       a variable of the job, such as BRANCH_NAME
//
// The build writes `log`, `archive/` and `events`, whose lines are STAGE, EVENT and VALUE, separated by tabs.

import java.nio.file.Files
import java.nio.file.StandardCopyOption
import org.apache.tools.ant.DirectoryScanner
import org.apache.tools.ant.types.Commandline
import org.codehaus.groovy.control.CompilerConfiguration

class StepFailure extends RuntimeException {
    StepFailure(String message) { super(message) }
}

/** A directive. The bodies of steps and environments are evaluated only when the build reaches them. */
class Directive {
    static final Map CHILDREN = [
        file: ['pipeline'],
        pipeline: ['agent', 'options', 'environment', 'stages'],
        stages: ['stage'],
        parallel: ['stage'],
        stage: ['agent', 'when', 'input', 'options', 'environment', 'steps', 'post', 'stages', 'parallel'],
        agent: ['label', 'docker'],
        docker: ['image', 'args', 'reuseNode'],
        options: ['timeout', 'retry', 'timestamps', 'disableConcurrentBuilds', 'preserveStashes', 'skipDefaultCheckout', 'lock'],
        input: ['message'],
        post: ['always', 'success'],
        when: ['beforeAgent', 'beforeInput', 'beforeOptions', 'anyOf'],
    ] + ['anyOf', 'allOf', 'not'].collectEntries { [it, ['anyOf', 'allOf', 'not', 'branch', 'tag', 'buildingTag', 'changeRequest']] }
    String kind
    def value
    Closure body
    List<Directive> children = []

    Directive child(String name) { children.find { it.kind == name } }

    static void evaluate(Closure body, Object delegate) {
        Closure copy = body.rehydrate(delegate, delegate, delegate)
        copy.resolveStrategy = Closure.DELEGATE_ONLY
        copy()
    }
}

class DirectiveReader {
    Directive parent
    Set stageNames
    Map env

    def propertyMissing(String name) {
        assert name in ['any', 'none']
        name
    }

    def methodMissing(String name, arguments) {
        assert name in Directive.CHILDREN[parent.kind]
        assert name in ['stage', 'not', 'branch', 'tag'] || !parent.child(name)
        def child = new Directive(kind: name, value: arguments.find { !(it instanceof Closure) }, body: arguments.find { it instanceof Closure })
        parent.children << child
        if (name in Directive.CHILDREN && child.body) {
            Directive.evaluate(child.body, new DirectiveReader(parent: child, stageNames: stageNames, env: env))
            assert child.children
        }
        if (name == 'stage') {
            assert stageNames.add(child.value)
            assert ['steps', 'stages', 'parallel'].count { child.child(it) } == 1
            assert !(child.child('parallel') && child.child('agent'))
        }
    }
}

class EnvironmentReader {
    Map env
    Map assignments = [:]

    def propertyMissing(String name, value) { assignments[name] = "$value".toString() }
}

/** Runs the directives in the order of the plugin's ModelInterpreter, and provides the steps. */
class Build {
    File dir
    Properties settings = new Properties()
    // Jenkins ignores the case of variable names.
    Map env = new TreeMap(String.CASE_INSENSITIVE_ORDER)
    File workspace
    String container
    int executor = 1
    boolean isParallel
    int lastMilestone
    String stageName = ''
    String result = 'SUCCESS'

    void record(String event, value) { new File(dir, 'events').append("$stageName\t$event\t$value\n", 'UTF-8') }

    void run() {
        new File(dir, 'build.properties').withReader('UTF-8') { settings.load(it) }
        env.putAll(System.getenv())
        settings.each { key, value -> if (key.startsWith('env.')) env[key - 'env.'] = value }
        def configuration = new CompilerConfiguration(scriptBaseClass: DelegatingScript.name, sourceEncoding: 'UTF-8')
        def jenkinsfile = new GroovyShell(getClass().classLoader, new Binding(), configuration).parse(new File(settings.repository, 'Jenkinsfile'))
        def file = new Directive(kind: 'file')
        jenkinsfile.setDelegate(new DirectiveReader(parent: file, stageNames: [] as Set, env: env))
        jenkinsfile.run()
        def pipeline = file.child('pipeline')
        assert pipeline.child('agent')
        try {
            inAgent(pipeline) { inEnvironment(pipeline) { inOptions(pipeline.child('options')?.children) { runStages(pipeline) } } }
        } catch (StepFailure failure) {
            new File(dir, 'log').append("ERROR: $failure.message\n")
            result = 'FAILURE'
        }
        record('result', result)
    }

    void runStages(Directive parent) { parent.child('stages').children.each { runStage(it) } }

    void runStage(Directive stage) {
        def outerName = stageName, when = stage.child('when')
        def isSelected = { !when || holds(when.child('anyOf')) }
        stageName = stage.value
        try {
            if (when?.child('beforeOptions') && !isSelected()) return
            inOptions(stage.child('options')?.children) {
                if (when?.child('beforeInput') && !isSelected()) return
                if (stage.child('input')) {
                    record('input', stage.child('input').child('message').value)
                    if (settings.reject) throw new StepFailure('rejected')
                }
                if (when?.child('beforeAgent') && !isSelected()) return
                inAgent(stage) {
                    if (isSelected()) inEnvironment(stage) { stage.child('stages') ? runStages(stage) : stage.child('parallel') ? runParallel(stage) : runSteps(stage) }
                }
            }
        } finally {
            stageName = outerName
        }
    }

    void runParallel(Directive stage) {
        def failures = []
        isParallel = true
        stage.child('parallel').children.eachWithIndex { branch, index ->
            executor = index + 1
            try { runStage(branch) } catch (StepFailure failure) { failures << failure }
        }
        executor = 1
        isParallel = false
        if (failures) throw failures[0]
    }

    void runSteps(Directive stage) {
        def post = { String condition -> stage.child('post')?.child(condition)?.with { Directive.evaluate(it.body, this) } }
        try {
            Directive.evaluate(stage.child('steps').body, this)
        } finally {
            post('always')
        }
        if (result == 'SUCCESS') post('success')
    }

    boolean holds(Directive condition) {
        def matches = { String name ->
            assert condition.value.comparator in ['EQUALS', 'REGEXP']
            name && (condition.value.comparator == 'EQUALS' ? name == condition.value.pattern : name.matches(condition.value.pattern))
        }
        switch (condition.kind) {
            case 'anyOf': return condition.children.any { holds(it) }
            case 'allOf': return condition.children.every { holds(it) }
            case 'not': return !holds(condition.children[0])
            case 'buildingTag': return env.TAG_NAME
            case 'changeRequest': return env.CHANGE_ID
            case 'branch': return matches(env.BRANCH_NAME)
            case 'tag': return matches(env.TAG_NAME)
        }
    }

    void inOptions(List<Directive> options, Closure body) {
        if (!options) {
            body()
            return
        }
        def option = options[0]
        if (option.kind == 'timeout') record('timeout', option.value.time * [MINUTES: 60, SECONDS: 1][option.value.unit])
        if (option.kind == 'lock') record('lock', option.value.resource)
        if (option.kind == 'retry') record('tries', option.value)
        for (int left = option.kind == 'retry' ? option.value : 1; ; left--) {
            try {
                inOptions(options.drop(1), body)
                return
            } catch (StepFailure failure) {
                if (left == 1) throw failure
            }
        }
    }

    void inAgent(Directive parent, Closure body) {
        def agent = parent.child('agent'), container = agent?.child('docker')
        if (!agent || agent.value == 'none') {
            body()
        } else if (container) {
            assert container.child('reuseNode').value && workspace
            docker.image(container.child('image').value).inside(container.child('args').value, body)
        } else {
            def outerWorkspace = workspace
            workspace = new File(settings.agent, "workspace@$executor")
            workspace.mkdirs()
            giveToAgent(workspace)
            // Only the default checkout sets variables.
            try { withVariables(parent.child('options')?.child('skipDefaultCheckout') ? [:] : checkOut(), body) } finally { workspace = outerWorkspace }
        }
    }

    /** Like the Git plugin, leaves untracked files in place. */
    Map checkOut() {
        executeAsAgent(['sh', '-ec', 'git init -q && git fetch -q --tags "$0" HEAD && git checkout -qf FETCH_HEAD', settings.repository])
        [GIT_COMMIT: ['git', '-C', settings.repository, 'rev-parse', 'HEAD'].execute().text.trim(), GIT_BRANCH: env.BRANCH_NAME]
    }

    void inEnvironment(Directive parent, Closure body) {
        def reader = new EnvironmentReader(env: env)
        parent.child('environment')?.with { Directive.evaluate(it.body, reader) }
        withVariables(reader.assignments, body)
    }

    /** An empty value unsets its variable. */
    void withVariables(Map variables, Closure body) {
        def outerEnv = env
        env = new TreeMap(env as SortedMap)
        variables.each { name, value -> value ? env.put(name, value) : env.remove(name) }
        try { body() } finally { env = outerEnv }
    }

    void execute(List command) {
        def builder = new ProcessBuilder(command*.toString()).directory(workspace).redirectErrorStream(true)
        builder.redirectInput(new File('/dev/null')).redirectOutput(ProcessBuilder.Redirect.appendTo(new File(dir, 'log')))
        builder.environment().clear()
        builder.environment().putAll(env)
        int status = builder.start().waitFor()
        if (status) throw new StepFailure("script returned exit code $status")
    }

    void executeAsAgent(List command) {
        execute((settings.user ? ['setpriv', "--reuid=$settings.user", "--regid=$settings.user", '--clear-groups'] : []) + command)
    }

    void giveToAgent(File file) { if (settings.user) ['uid', 'gid'].each { Files.setAttribute(file.toPath(), "unix:$it", settings.user as int) } }

    /** Writes a file for the agent alone, into the directory that its containers mount beside the workspace. */
    File temporaryFile(String name, String text) {
        def file = new File("$workspace@tmp", name)
        file.parentFile.mkdirs()
        file.write(text, 'UTF-8')
        Files.setAttribute(file.toPath(), 'unix:mode', 0600)
        [file.parentFile, file].each { giveToAgent(it) }
        file
    }

    /** As DockerClient.run and WithContainerStep, which pass only the variables that the agent itself does not have. */
    void inContainer(String image, String options, Closure body) {
        def idFile = new File(dir, 'container'), mounts = [workspace, temporaryFile('script.sh', '').parentFile].collectMany { ['-v', "$it:$it:rw,z"] }
        idFile.delete()
        execute(['docker', 'run', '-t', '-d', '-u', "$settings.user:$settings.user", *Commandline.translateCommandline(options), '-w', workspace, *mounts,
                 '--network=host', '--cidfile', idFile, image, 'cat'])
        container = idFile.text
        try { body() } finally {
            execute(['docker', 'rm', '-f', container])
            container = null
        }
    }

    List findFiles(String includes, useDefaultExcludes, allowEmpty) {
        def scanner = new DirectoryScanner(basedir: workspace, includes: includes.split(','))
        if (useDefaultExcludes != false) scanner.addDefaultExcludes()
        scanner.scan()
        if (!scanner.includedFiles && !allowEmpty) throw new StepFailure("no files match $includes")
        scanner.includedFiles as List
    }

    void copy(File from, List paths, File to) {
        to.mkdirs()
        paths.each { path ->
            new File(to, path).parentFile.mkdirs()
            Files.copy(new File(from, path).toPath(), new File(to, path).toPath(), StandardCopyOption.REPLACE_EXISTING, StandardCopyOption.COPY_ATTRIBUTES)
            for (def file = new File(to, path); file != to; file = file.parentFile) giveToAgent(file)
        }
    }

    // The steps.

    void script(Closure body) { body() }

    void sh(String text) {
        assert workspace
        def command = ['sh', '-xe', temporaryFile('script.sh', text)]
        def variables = env.findAll { name, value -> System.getenv(name) != value }.collectMany { name, value -> ['--env', "$name=$value"] }
        container ? execute(['docker', 'exec', *variables, container, *command]) : executeAsAgent(command)
    }

    /** Ends the build if a newer one of the job has passed this milestone. */
    void milestone(Map options) {
        assert !isParallel && options.ordinal > lastMilestone
        lastMilestone = options.ordinal
        def passedBy = new File(settings.agent, "milestone-$lastMilestone-${URLEncoder.encode(env.JOB_NAME, 'UTF-8')}")
        if (passedBy.exists() && (passedBy.text as int) > (env.BUILD_NUMBER as int)) throw new StepFailure("superseded by #$passedBy.text")
        passedBy.parentFile.mkdirs()
        passedBy.text = env.BUILD_NUMBER
    }

    void stash(Map options) { copy(workspace, findFiles(options.includes, options.useDefaultExcludes, options.allowEmpty), new File(dir, "stashes/$options.name")) }

    void unstash(String name) {
        def stash = new File(dir, "stashes/$name"), paths = []
        if (!stash.exists()) throw new StepFailure("no such saved stash $name")
        stash.eachFileRecurse { if (it.isFile()) paths << it.path.substring(stash.path.length() + 1) }
        copy(stash, paths, workspace)
    }

    void archiveArtifacts(Map options) { copy(workspace, findFiles(options.artifacts, options.defaultExcludes, options.allowEmptyArchive), new File(dir, 'archive')) }

    void junit(Map options) {
        def reports = findFiles(options.testResults, true, options.allowEmptyResults)
        if (!options.skipMarkingBuildUnstable && reports.any { new File(workspace, it).text.contains('<failure') }) result = 'UNSTABLE'
    }

    File credential(Map binding) {
        def file = new File(settings.credentials, binding.credentialsId)
        if (!file.exists()) throw new StepFailure("could not find credentials entry with ID $binding.credentialsId")
        file
    }

    Map string(Map binding) { [(binding.variable): credential(binding).getText('UTF-8')] }

    Map file(Map binding) { [(binding.variable): temporaryFile(binding.variable, credential(binding).getText('UTF-8')).path] }

    Map usernamePassword(Map binding) { [[binding.usernameVariable, binding.passwordVariable], credential(binding).readLines('UTF-8')].transpose().collectEntries() }

    void withCredentials(List bindings, Closure body) { withVariables(bindings.sum(), body) }

    void withDockerRegistry(Map options, Closure body) {
        def login = credential(options).readLines('UTF-8')
        withVariables([DOCKER_CONFIG: new File(dir, 'docker').path]) {
            if (settings.user) execute(['docker', 'login', '-u', login[0], '-p', login[1], options.url])
            body()
        }
    }

    def getDocker() {
        [image: { String image ->
            [
                inside: { String options, Closure body ->
                    record('image', "$image $options")
                    settings.user ? inContainer(image, options, body) : body()
                },
                pull: { if (settings.user) execute(['docker', 'pull', image]) },
                withRun: { String options, Closure body ->
                    record('service', "$image $options")
                    body([id: "container-of-$image"])
                },
            ]
        }]
    }
}

args.each { new Build(dir: new File(it).absoluteFile).run() }
