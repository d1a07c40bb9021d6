// Shows a sentence whose names are marked.

import type { ComponentChildren } from "preact";
import { NAME } from "../names.ts";

/** Shows a sentence with its names set off. Anything but a string stays as it is. */
export const Words = ({ children }: { readonly children: ComponentChildren }): ComponentChildren =>
  typeof children === "string"
    ? children.split(NAME).map((part, i) =>
        i % 2 === 0 ? (
          part
        ) : (
          <bdi key={i} class="named">
            {part}
          </bdi>
        ),
      )
    : children;
