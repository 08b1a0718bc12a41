from ._logs import TAKE, _Into, _LogFiles


class Stdout(_LogFiles):
    def argv(self):
        return self.tail()

    def delivered(self, result):
        return [line.split()[0] for line in self.output(result) if not line.startswith('{"record":"log-lines"')]


class Into(_Into, Stdout):
    def argv(self):
        return self.tail("--into", TAKE)


class FromEnd(Stdout):
    def reset(self):
        super().reset()
        log = self.work / "logs/app.log"
        for compress in (True, False):
            log.write_text(self.line(f"older-{compress}"))
            self.rotate(log, compress)
        log.write_text(self.line("old"))

    def argv(self):
        return self.tail("--from", "end")


class FromEndInto(_Into, FromEnd):
    def argv(self):
        return self.tail("--from", "end", "--into", TAKE)


class FromEndOfNoLog(Stdout):
    """The first run finds no file, which is status 1."""

    statuses = (0, 1)

    def reset(self):
        super().reset()
        (self.work / "logs/app.log").unlink()

    def argv(self):
        return self.tail("--from", "end")
