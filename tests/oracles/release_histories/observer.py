"""What an environment has really run: the images that Helm renders from the remote's branch after each push."""

from dataclasses import dataclass, field


@dataclass
class Observer:
    # The tag and the digest of each image, the running one last.
    seen: list[tuple[str, str]] = field(default_factory=list)
    # The digests that a person has rolled back, or has left for an earlier one.
    withdrawn: set[str] = field(default_factory=set)

    def note(self, rendered: str) -> None:
        name, digest = rendered.split("@")
        image = (name.rpartition(":")[2], digest)
        assert digest not in self.withdrawn, f"the withdrawn {rendered} runs"
        if image in self.seen:
            position = len(self.seen) - self.seen[::-1].index(image)
            self.withdrawn.update(later for _, later in self.seen[position:])
        if self.seen[-1:] != [image]:
            self.seen.append(image)

    def roll_back(self) -> str | None:
        """Withdraws the running version, and returns the digest that must run next. Without one, nothing changes."""
        bad = {digest for tag, digest in self.seen if tag == self.seen[-1][0]}
        target = next((digest for _, digest in reversed(self.seen) if digest not in self.withdrawn | bad), None)
        if target:
            self.withdrawn |= bad
        return target

    def allow(self, tag: str) -> None:
        """A version that is allowed again counts as a new one."""
        allowed = {digest for other, digest in self.seen if other == tag} & self.withdrawn
        self.withdrawn -= allowed
        self.seen = [image for image in self.seen if image[1] not in allowed]
