// Holds the namespaces of a pod in the hosts' lab. Kubernetes publishes its own
// only as an image.
#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

static void end(int signal) { _exit(0); }
static void reap(int signal) { while (waitpid(-1, 0, WNOHANG) > 0) {} }

int main(int argc, char **argv) {
    // The Job of `kubeadm upgrade`'s preflight runs `pause -v`, and waits for its end.
    if (argc > 1 && strcmp(argv[1], "-v") == 0) return 0;
    signal(SIGINT, end);
    signal(SIGTERM, end);
    signal(SIGCHLD, reap);
    for (;;) pause();
}
