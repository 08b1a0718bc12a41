import os

from ._streaming import _Streaming, new_topic, output, produce


def redis(*args):
    return output("redis-cli", "-p", os.environ["REDIS_PORT"], *args).split()


class TopicToRedis(_Streaming):
    """The task of a DAG. Redis counts its writes, so that a row that is written again is noticed."""

    examples = 1
    failures = ("out-of-memory", "no-replica")

    def reset(self):
        super().reset()
        redis("FLUSHALL")
        redis("CONFIG", "RESETSTAT")
        self.topic = new_topic()

    def add_input(self, rng):
        names = self.new_names(rng)
        produce(self.topic, names)
        return names

    def argv(self):
        put = f"nosql-put --messages --store redis --url redis://127.0.0.1:{os.environ['REDIS_PORT']} --table t --pk name"
        source = ["kafka-relay", "--brokers", os.environ["KAFKA"], "--from", f"topic:{self.topic}", "--until", "end"]
        return [*source, "--state", "state", "--into", f"{put} --timeout {self.timeout}"]

    def run_once(self, failure):
        self.timeout = "2s" if failure else "2m"
        redis("CONFIG", "SET", "maxmemory", str(int(failure == "out-of-memory")), "min-replicas-to-write", str(int(failure == "no-replica")))
        return super().run_once(None)

    def destination(self):
        names = [key.removeprefix("t:") for key in redis("KEYS", "t:*")]
        stats = [line for line in redis("INFO", "commandstats") if line.startswith("cmdstat_set:")]
        writes = int(stats[0].split(",")[0].split("=")[1]) if stats else 0
        return names + ["a repeated write"] * (writes - len(names))
