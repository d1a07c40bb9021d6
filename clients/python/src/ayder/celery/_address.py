"""Reads an `ayder://` URL. No message quotes it, since it has the token."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from urllib.parse import parse_qsl, quote, unquote

from celery.exceptions import ImproperlyConfigured

FORM = "ayder://:TOKEN@HOST:PORT,HOST:PORT/PREFIX"
URL = re.compile(r"(ayders?)://(?:[^:@/]*:(.*)@)?([^/?@]*)/*([\w.-]{0,64})/*(?:\?(.*))?", re.ASCII)
HOST = re.compile(r"([\w.-]+|\[[\da-fA-F:.]+\])(?::(\d{1,5}))?")
OPTIONS = ("ca", "lease", "timeout")


@dataclass(frozen=True)
class Address:
    scheme: str
    token: str = field(repr=False)
    hosts: tuple[str, ...]
    prefix: str
    query: str

    def url(self, token: str = "") -> str:
        login = token and f":{quote(token, safe='*')}@"
        query = self.query and f"?{self.query}"
        return f"{self.scheme}://{login}{','.join(self.hosts)}/{self.prefix}{query}"

    @property
    def options(self) -> dict[str, str]:
        return dict(parse_qsl(self.query, keep_blank_values=True))

    def seconds(self, option: str) -> float:
        text = self.options.get(option, "30")
        if not re.fullmatch(r"\d+(\.\d+)?", text) or not 1 <= float(text) <= 3600:
            raise ImproperlyConfigured(f"{option} in Ayder's URL must be 1 to 3600 seconds")
        return float(text)


def address_of(urls: str, token: str | None = None) -> Address:
    """URLs that are joined by `;` name the nodes of one cluster, and the first has its settings."""
    first, *others = (_match(URL, url) for url in urls.strip("; \n").split(";"))
    listed = ",".join(url[3] or "localhost" for url in (first, *others))
    found = [_match(HOST, host) for host in listed.split(",")]
    hosts = tuple(f"{host[1]}:{host[2] or found[-1][2] or 1109}" for host in found)
    token = unquote(first[2] or "") or token or "dev"
    address = Address(first[1], token, hosts, first[4] or "celery", first[5] or "")
    if address.options.keys() - set(OPTIONS):
        raise ImproperlyConfigured(f"Ayder's URL takes only the options {', '.join(OPTIONS)}")
    if "ca" in address.options and address.scheme != "ayders":
        raise ImproperlyConfigured("A URL with ca must begin with ayders://")
    return address


def _match(pattern: re.Pattern[str], text: str) -> re.Match[str]:
    if found := pattern.fullmatch(text.strip()):
        return found
    raise ImproperlyConfigured(f"Ayder's URL must have the form {FORM}")
