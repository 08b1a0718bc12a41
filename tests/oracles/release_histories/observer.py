"""What an environment has really run: the images that Helm renders from the remote's branch after each push."""

from dataclasses import dataclass, field


@dataclass
class Observer:
    # The tag and the digest of each image, the running one last.
    seen: list[tuple[str, str]] = field(default_factory=list)

    def note(self, rendered: str, withdrawn: set[str]) -> None:
        name, digest = rendered.split("@")
        image = (name.rpartition(":")[2], digest)
        assert withdrawn.isdisjoint(image), f"the withdrawn {rendered} runs"
        if self.seen[-1:] != [image]:
            self.seen.append(image)

    def last_good_digest(self, withdrawn: set[str]) -> str | None:
        return next((digest for tag, digest in reversed(self.seen) if withdrawn.isdisjoint((tag, digest))), None)
