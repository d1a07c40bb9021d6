"""A plugin of pytest: prints the outcome of each test as `go test -v` does."""


def pytest_terminal_summary(terminalreporter):
    words = {"passed": "PASS", "skipped": "SKIP", "failed": "FAIL", "error": "FAIL"}
    # The last line about a test counts, so a failed teardown overrides a pass.
    for kind, word in words.items():
        for report in terminalreporter.stats.get(kind, []):
            terminalreporter.write_line(f"--- {word}: {report.nodeid.split('::')[-1]}")
