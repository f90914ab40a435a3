// Cases of client.mjs for tags, fields and statistics: a kitchen and a freezer share one stream.

import assert from "node:assert/strict";

import { client, take } from "./installed.mjs";

/** @import * as Weft from "../../client/js/src/node/index.js" */

const { Client, Key, NotFoundError, UsageError } = client;
const HOUR_MS = 3_600_000;
/** 23:00 in Berlin, where the next day has 25 hours. */
const START = Date.UTC(2025, 9, 25, 21);
/** A tag and a field with each character that a selector escapes. */
const [ROOM, FIELD] = ['a\\, b="c"', ' x,"y" '];

/** @param {string} api */
export async function checkSeries(api) {
  const own = new Client(api, { key: await Key.generate() });
  await own.post("rooms/air", { room: "freezer", t: -18 }, { time: START });
  await own.post("rooms/odd", { room: ROOM, [FIELD]: 1, x: 2 });
  await own.post("rooms/odd", { x: 3 });
  const posted = await Promise.all([...Array(28).keys()].map((t) =>
    own.post("rooms/air", { room: "kitchen", t, hum: 50 }, { time: START + t * HOUR_MS })));
  await own.wait(posted[27].body);
  await own.flush();
  await checkSelectors(own);
  await checkStatistics(own);
}

/** @param {Weft.Client} own */
async function checkSelectors(own) {
  const newest = await own.read("rooms/air", { last: 1, perSeries: true });
  assert.deepEqual(newest.map(({ values }) => values.t), [-18, 27]);
  // The node selects for `read` and `series`, and the package for `follow`.
  /** @type {[Weft.SelectorOptions, number][]} */
  const cases = [
    [{ tags: { room: "freezer" } }, 1], [{ fields: "hum" }, 28], [{ tags: { room: "" } }, 1],
    [{ tags: { room: ROOM }, fields: [FIELD, "none"] }, 1],
  ];
  for (const [selector, count] of cases) {
    const read = await own.read("rooms/*", selector);
    assert.equal(read.length, count);
    const followed = await take(own.follow("rooms/*", { ...selector, after: "0" }), count);
    assert.deepEqual(followed.map(({ id }) => id).sort(), read.map(({ id }) => id).sort());
    const series = await own.series("rooms/*", selector);
    assert.deepEqual(series.map(({ intervals }) => intervals[0].count), [count]);
  }
  for (const tags of ["room=freezer", new Map([["room", "freezer"]]), { room: undefined }]) {
    await assert.rejects(own.read("rooms/air", Object({ tags })), UsageError);
  }
}

/** @param {Weft.Client} own */
async function checkStatistics(own) {
  const listed = (await own.series("rooms/a*")).map(({ tags, field }) => `${tags.room} ${field}`);
  assert.deepEqual(listed, ["freezer t", "kitchen hum", "kitchen t"]);
  const options = { zone: "Europe/Berlin", fields: "t", tags: { room: "kitchen" } };
  const days = await own.series("rooms/air", { ...options, every: "1d" });
  assert.deepEqual(days[0].intervals.map(({ count }) => count), [1, 25, 2]);
  const [time, lastTime] = [1, 25].map((hours) => new Date(START + hours * HOUR_MS));
  assert.deepEqual(days[0].intervals[1], {
    time, count: 25, min: 1, mean: 13, max: 25, sum: 325, first: 1, last: 25, firstTime: time,
    lastTime,
  });
  const range = { since: time, until: "2025-10-27", every: 24 * HOUR_MS };
  const [day] = await own.series("rooms/air", { ...options, ...range });
  assert.deepEqual(day.intervals, [days[0].intervals[1]]);
  assert.deepEqual(await own.series("rooms/air", { fields: "none" }), []);
  await assert.rejects(own.series("rooms/none"), NotFoundError);
  await assert.rejects(own.series("rooms/air", { zone: "Berlin" }), /unknown time zone/);
}
