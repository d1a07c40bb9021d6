"""Celery's result backend: results, and chords that end once."""

from __future__ import annotations

import sys
from functools import partial
from typing import Any

from celery import signature, states
from celery.exceptions import ChordError
from celery.result import GroupResult, allow_join_result, result_from_tuple
from celery.utils.log import get_logger

from .._cluster import new_key
from .._errors import unless
from .._records import Wire, bytes_of
from .._transaction import Transaction
from ._broker import withholding
from ._chords import Ended, Part, Tally
from ._results import Results
from ._site import Site

logger = get_logger("ayder.celery")


class Backend(Results):
    """For `result_backend = "ayder://…"`."""

    def _tally(self, group: str) -> Tally:
        expires = self.app.conf.get("result_chord_expires")
        return Tally(self._site, group, expires and self.prepare_expires(expires))

    def set_chord_size(self, group_id: str, chord_size: int) -> None:
        self._tally(group_id).note(size=chord_size, run=new_key())

    def add_to_chord(self, group_id: str, result: Any) -> None:
        self._tally(group_id).grow()

    def apply_chord(self, header_result_args: Any, body: Any, **_: Any) -> None:
        group, members = header_result_args[:2]
        # A lazy header is a subclass of list, and must not be unrolled here.
        if type(members) in (list, tuple) and any(isinstance(it, GroupResult) for it in members):
            shape = self.app.GroupResult(group, members).as_tuple()
            self._tally(group).note_shape(bytes_of(self.encode(shape)))

    def mark_as_done(
        self,
        task_id: str,
        result: Any,
        request: Any = None,
        store_result: bool = True,
        state: str = states.SUCCESS,
    ) -> None:
        """The chord comes first: Celery does not run a task again whose success is stored."""
        is_result = store_result and not getattr(request, "ignore_result", False)
        if request and request.chord:
            self.on_chord_part_return(request, state, result, is_result=is_result)
        if is_result:
            self.store_result(task_id, result, state, request=request)

    def on_chord_part_return(
        self, request: Any, state: str, result: Any, is_result: bool = False, **_: Any
    ) -> None:
        if not request.group or not request.id:
            return
        tally = self._tally(request.group)
        position = sys.maxsize if request.group_index is None else request.group_index

        def count(outcome: bytes) -> Ended | None:
            part = Part(position, is_result, outcome)
            return self._run_for(request, lambda: tally.count(request.id, part))

        encoded = self.encode_result(result, state)
        meta = self._get_result_meta(encoded, state, None, request if is_result else None)
        if ended := self._fitted(count, request.id, meta, request):
            self._end_chord(request, ended)
            self._site.run(tally.clear, is_patient=True)

    def _end_chord(self, request: Any, ended: Ended) -> None:
        body, own = signature(request.chord, app=self.app), None
        try:
            metas = [self.decode_result(part.outcome) for part in ended.parts]
            pairs = zip(metas, ended.parts, strict=True)
            results = {meta["task_id"]: part.outcome for meta, part in pairs if part.is_result}
            own = results.pop(str(request.id), None)
            self._catch_up(results, request)
            if not ended.is_whole:
                raise ChordError("The chord's results do not fit into Ayder's keys (RF_KV_BYTES)")
            self._send_body(body, self._joined(metas, ended.shape), ended.run, request.id, own)
        except Exception as error:
            logger.exception("Chord %r raised: %r", request.group, error)
            is_named = isinstance(error, ChordError)
            cause = error if is_named else ChordError(f"Callback error: {error!r}")
            self._unstored[key := self.get_key_for_task(request.id)] = own
            try:
                self.chord_error_from_stack(body, cause)
            finally:
                self._unstored.pop(key, None)

    def _catch_up(self, results: dict[str, bytes], request: Any) -> None:
        """Stores the results of members that have only counted so far. The body may read them."""
        stored = self.mget([self.get_key_for_task(it) for it in results])
        for (task_id, outcome), value in zip(results.items(), stored, strict=True):
            if value is None or self.decode(value)["status"] != states.SUCCESS:
                self._replace(task_id, outcome, request)

    def _joined(self, metas: list[Wire], shape: bytes | None) -> Any:
        for meta in metas:
            if meta["status"] in states.PROPAGATE_STATES:
                cause = meta["result"]
                raise ChordError(f"Dependency {meta['task_id']} raised {cause!r}") from cause
        values = {meta["task_id"]: meta["result"] for meta in metas}

        def value_of(result: Any) -> Any:
            if isinstance(result, GroupResult):
                return [value_of(it) for it in result.results]
            if result.id in values:
                return values[result.id]
            with allow_join_result():
                return result.get(timeout=self.app.conf.result_chord_join_timeout)

        return (
            value_of(result_from_tuple(self.decode(shape), self.app))
            if shape
            else [*values.values()]
        )

    def _send_body(self, body: Any, values: Any, run: str, task_id: str, own: bytes | None) -> None:
        """On Ayder's transport each send counts once, and the last has this member's result."""
        with withholding() as sends:
            body.delay(values)
        if own and sends and sends[-1][0] is self._site:
            key = f"{self._namespace}/{self.get_key_for_task(task_id)}"
            sends[-1][1].update(Transaction().put(key, own, ttl=self.expires or None)._parts())
        for at, (site, parts) in enumerate(sends):
            site.run(partial(_commit_once, site, parts, f"{run}-{at}"), is_patient=True)


async def _commit_once(site: Site, parts: Wire, key: str) -> None:
    with unless("idempotency_key_reused"):
        await site.commit(parts, key)
