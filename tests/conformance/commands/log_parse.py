from ._logs import TAKE, _Into, _LogFiles


class Checkpoint(_Into, _LogFiles):
    """Each item is a stack trace, which the checkpoint holds until the next batch."""

    def line(self, item):
        return f"{item} failed, with a text long enough to identify a file\njava.lang.IllegalStateException: closed\n\tat a.B.c(B.java:1)\n"

    def argv(self):
        return self.tail("--roll-bytes", "1B", "--into", f"log-parse --checkpoint parsed | {TAKE}")

    def delivered(self, result):
        return [message.split()[0] for message in self.messages(result) if message.count("\n") == 2]
