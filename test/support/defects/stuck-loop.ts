// A planted bug, preloaded into a node: SIGUSR2 blocks the node's event loop forever, like an endless loop in a request.

process.on("SIGUSR2", () => {
  for (;;);
});
