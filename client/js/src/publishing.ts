// Publishing: at a site, the first post of an account to a stream needs the option `public`.
//
// Invariant: a check that fails permits no post.

import type { ReadingPage } from "./api.js";
import { RefusedError, UsageError } from "./errors.js";
import type { Nodes } from "./nodes.js";
import { isSealed } from "./reading.js";

/** Returns nothing if `issuer` has published to `stream` before, or the node belongs to no site. */
export async function refusalOfPost(
  nodes: Nodes, stream: string, issuer: string, signal?: AbortSignal,
): Promise<UsageError | undefined> {
  if (!(await nodes.network(signal)).site) return undefined;
  const name = JSON.stringify(stream);
  let cause = `your account has published nothing to ${name} yet`;
  try {
    const query = { stream, issuer, last: 1 };
    const { readings } = await nodes.json<ReadingPage>({ path: "/v1/readings", query, signal });
    // A query reads some names as a pattern, and the readings of a seller are sealed.
    const own = readings.filter((one) => one.stream === stream && one.issuer === issuer);
    if (own.some((one) => !isSealed(one))) return undefined;
  } catch (error) {
    if (!(error instanceof RefusedError)) throw error;
    cause = `cannot tell whether ${name} is public already: ${error.message}`;
  }
  return new UsageError(`${cause}; check the name: each partner can read a post, and nobody can`
    + " erase it; to publish, pass the option `public: true`");
}
