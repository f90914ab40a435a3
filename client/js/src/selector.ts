// Selector: chooses the series of a stream by tags and fields (docs/reference/series.md).

import { UsageError } from "./errors.js";

export interface SelectorOptions {
  /** Tags that a series must have, such as `{ room: "freezer" }`. `""` selects a missing tag. */
  tags?: Readonly<Record<string, string>>;
  /** One or more fields. Selected readings keep their other values. Default: all fields. */
  fields?: string | readonly string[];
}

/** Valid options. Empty lists select all series. */
export interface Selector { tags: { name: string; value: string }[]; fields: string[] }

export function toSelector(options: SelectorOptions): Selector {
  const tags = Object.entries(options.tags ?? {}).map(([name, value]) => ({ name, value }));
  // A `Map` has no entries here, and would select all series.
  const isPlain = Object.prototype.toString.call(options.tags ?? {}) === "[object Object]";
  if (!isPlain || tags.some(({ name, value }) => name === "" || typeof value !== "string")) {
    throw new UsageError('invalid tags; pass names with texts, as in { room: "freezer" }');
  }
  const fields = [options.fields ?? []].flat();
  if (fields.some((name) => typeof name !== "string")) {
    throw new UsageError("invalid fields; pass a name, or an array of names");
  }
  return { tags, fields };
}

/** Returns the parameters `tags` and `fields` of a node. */
export function selectorQuery(options: SelectorOptions): { tags?: string; fields?: string } {
  const { tags, fields } = toSelector(options);
  const escape = (text: string) => text.replace(/[\\,= ]/g, "\\$&");
  return {
    tags: tags.map(({ name, value }) => `${escape(name)}=${escape(value)}`).join(",") || undefined,
    fields: fields.map((name) => `"${name.replaceAll('"', '""')}"`).join(",") || undefined,
  };
}
