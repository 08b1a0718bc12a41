"""Exemptions of the commands that listen on a port instead of running from cron."""

SERVER_EXEMPTIONS = {
    "overlap": "a second server cannot listen on the same port",
    "full_disk": "its clients repeat what it does not acknowledge, which exactly_once checks with a failing output",
}
