// Prints the stages of a declarative pipeline that run in a multibranch build: jenkins_when.groovy FILE BUILD…
//
// A build is branch:NAME, tag:NAME or request:NAME. Jenkins sets BRANCH_NAME for all three.

import org.codehaus.groovy.control.CompilerConfiguration

class Block {
    String kind
    String name
    List results = []

    List inside(Closure body) {
        def block = new Block(kind: kind, name: name)
        body.delegate = block
        body.resolveStrategy = Closure.DELEGATE_ONLY
        body()
        block.results
    }

    boolean compare(Map condition) {
        assert condition.comparator in ['EQUALS', 'REGEXP']
        condition.comparator == 'EQUALS' ? name == condition.pattern : name.matches(condition.pattern)
    }

    void pipeline(Closure body) { println "$kind:$name ${inside(body).flatten().join(' ')}" }
    void stages(Closure body) { results << inside(body) }
    void stage(String stage, Closure body) { if (inside(body).every()) results << stage }
    void when(Closure body) { allOf(body) }
    void allOf(Closure body) { results << inside(body).every() }
    void anyOf(Closure body) { results << inside(body).any() }
    void not(Closure body) { results << !inside(body)[0] }
    void buildingTag() { results << (kind == 'tag') }
    void changeRequest() { results << (kind == 'request') }
    void branch(Map condition) { results << compare(condition) }
    void tag(Map condition) { results << (kind == 'tag' && compare(condition)) }
    def methodMissing(String name, args) { assert name in ['agent', 'options', 'steps', 'beforeAgent'] }
    def propertyMissing(String name) { name }
}

def script = new GroovyShell(getClass().classLoader, new Binding(), new CompilerConfiguration(scriptBaseClass: DelegatingScript.name)).parse(new File(args[0]))
args.drop(1).each { build ->
    def (kind, name) = build.tokenize(':')
    script.setDelegate(new Block(kind: kind, name: name))
    script.run()
}
