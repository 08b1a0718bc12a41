import os

from ._streaming import READER, _Into, _Streaming, new_topic, produce


class State(_Streaming):
    laws = (*_Streaming.laws, "other_source")
    examples = 1

    def reset(self):
        super().reset()
        self.topic = new_topic()

    def add_input(self, rng):
        names = self.new_names(rng)
        produce(self.topic, names)
        return names

    def switch_source(self, rng):
        self.topic = new_topic()
        self.add_input(rng)

    def progress(self):
        return ["--state", "state"]

    def argv(self):
        return ["kafka-relay", "--brokers", os.environ["KAFKA"], "--from", f"topic:{self.topic}", "--until", "end", *self.progress()]

    def delivered(self, result):
        return [message["value"]["name"] for message in result.records("message")]


class Group(State):
    # Kafka keeps a group's offsets for each topic.
    laws = _Streaming.laws

    def progress(self):
        return ["--group", self.topic]


class Into(_Into, State):
    def progress(self):
        return ["--state", "state", "--into", READER]

    def destination(self):
        return [message["value"]["name"] for message in self.rows_in("taken")]

    delivered = _Streaming.delivered
