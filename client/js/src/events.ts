// Server-sent events. `EventSource` sends no token, has no backpressure, and is not in Node.js.

import { BYTES_MAX, type Chunks, notANode } from "./http.js";

export interface ServerEvent { event: string; id?: string; data: string }

/** Yields complete events only. */
export async function* parseEvents(chunks: Chunks): AsyncGenerator<ServerEvent, void> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of chunks) {
    const blocks = (rest + decoder.decode(chunk, { stream: true })).split(/\r?\n\r?\n/);
    rest = blocks.pop() ?? "";
    if (rest.length > BYTES_MAX) throw notANode(`an event exceeds ${BYTES_MAX} bytes`);
    for (const block of blocks) {
      const lines = block.split(/\r?\n/);
      const field = (name: string) => lines
        .filter((line) => line.startsWith(name))
        .map((line) => line.slice(name.length).replace(/^ /, ""));
      const [event] = field("event:");
      if (event) yield { event, id: field("id:")[0], data: field("data:").join("\n") };
    }
  }
}
