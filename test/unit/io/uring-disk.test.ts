// Runs the common tests of the `Disk` interface on the io_uring backend, if it is available.

import { diskSuite } from "../../suites/disk.ts";
import { hasRing, realDisk } from "../../support/disk/real-disk.ts";

diskSuite("uring", () => realDisk("uring"), { isAvailable: await hasRing() });
