// Java's TimSort. Many scripts compare with `a > b ? 1 : -1`, which never says that two items are equal.
// Their order then depends on each step of the algorithm, and from 32 items on, Node.js takes other steps.
import { Unsupported } from "./unsupported.mjs";

const MIN_MERGE = 32;
const MIN_GALLOP = 7;

function chooseRunLength(length) {
  let [rest, hasRemainder] = [length, 0];
  for (; rest >= MIN_MERGE; rest >>= 1) hasRemainder |= rest & 1;
  return rest + hasRemainder;
}

function countWhile(items, test) {
  const count = items.findIndex((item) => !test(item));
  return count < 0 ? items.length : count;
}

// Returns the sorted items from a position on: as many as are in order already, but at least `minimum`.
function takeRun(items, start, minimum, compare) {
  let end = start + 1;
  const isFalling = end < items.length && compare(items[end++], items[start]) < 0;
  while (end < items.length && (compare(items[end], items[end - 1]) < 0) === isFalling) end++;
  const run = isFalling ? items.slice(start, end).reverse() : items.slice(start, end);
  for (const item of items.slice(end, start + minimum)) {
    let [low, high] = [0, run.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (compare(item, run[middle]) < 0) high = middle;
      else low = middle + 1;
    }
    run.splice(low, 0, item);
  }
  return run;
}

class Merger {
  #compare;
  #minGallop = MIN_GALLOP;

  constructor(compare) { this.#compare = compare; }

  merge(left, right) {
    const start = countWhile(left, (item) => !(this.#compare(right[0], item) < 0));
    const end = start < left.length ? countWhile(right, (item) => this.#compare(left.at(-1), item) > 0) : 0;
    if (!end) return left.concat(right);
    return left.slice(0, start).concat(this.#interleave(left.slice(start), right.slice(0, end)), right.slice(end));
  }

  // Here Java gives up: a list throws an error, and an array stays partly sorted. That does no harm to a shuffle.
  #refuseContradiction(one, other) {
    const answers = new Set(Array.from({ length: 32 }, () => Math.sign(this.#compare(one, other))));
    if (answers.size > 1) return;
    throw new Unsupported("Camunda 7 cannot sort these items with this function. Let it return 0 for equal items.");
  }

  // Java merges from the front if the left run is the shorter one, and otherwise from the back.
  #interleave(left, right) {
    const isForward = left.length <= right.length;
    // Each run is a stack with its next item on top. The last item of the shorter one comes last.
    if (isForward) for (const run of [left, right]) run.reverse();
    const [shorter, longer] = isForward ? [left, right] : [right, left];
    const merged = [longer.pop()];
    const isOpen = () => shorter.length > 1 && longer.length > 0;
    const isLeftNext = () => (this.#compare(right.at(-1), left.at(-1)) < 0) !== isForward;
    const isRightNext = () => (this.#compare(left.at(-1), right.at(-1)) > 0) === isForward;
    // Takes items from a run while they pass a test, and then one from the other run.
    const gallop = (run, isNext, other) => {
      if (!isOpen()) return 0;
      const formerLength = run.length;
      while (isOpen() && isNext()) merged.push(run.pop());
      if (run === shorter && run.length === 1 && isNext()) this.#refuseContradiction(left.at(-1), right.at(-1));
      if (isOpen()) merged.push(other.pop());
      return formerLength - run.length;
    };
    while (isOpen()) {
      for (let wins = 0, winner = null; wins < this.#minGallop && isOpen();) {
        const run = isLeftNext() ? left : right;
        [wins, winner] = [run === winner ? wins + 1 : 1, run];
        merged.push(run.pop());
      }
      for (let isWorthIt = true; isWorthIt && isOpen();) {
        isWorthIt = Math.max(gallop(left, isLeftNext, right), gallop(right, isRightNext, left)) >= MIN_GALLOP;
        if (isOpen()) this.#minGallop--;
      }
      if (isOpen()) this.#minGallop = Math.max(this.#minGallop, 0) + 2;
    }
    this.#minGallop = Math.max(this.#minGallop, 1);
    const all = merged.concat(longer.reverse(), shorter.reverse());
    return isForward ? all : all.reverse();
  }
}

// Returns the position of the run that Java merges with the next one, or -1 if it first looks for another run.
function chooseMerge(runs, isComplete) {
  const [fourth, third, second, first] = [-4, -3, -2, -1].map((position) => runs.at(position)?.length ?? Infinity);
  if (runs.length < 2) return -1;
  const isUnbalanced = third <= second + first || (runs.length > 3 && fourth <= third + second);
  if (isComplete || isUnbalanced) return runs.length - (third < first ? 3 : 2);
  return second <= first ? runs.length - 2 : -1;
}

export function sortAsJava(items, compare) {
  const merger = new Merger(compare);
  const runs = [];
  function collapse(isComplete) {
    for (let at = chooseMerge(runs, isComplete); at >= 0; at = chooseMerge(runs, isComplete)) {
      runs.splice(at, 2, merger.merge(runs[at], runs[at + 1]));
    }
  }
  for (let start = 0; start < items.length;) {
    runs.push(takeRun(items, start, chooseRunLength(items.length), compare));
    start += runs.at(-1).length;
    collapse(false);
  }
  collapse(true);
  return runs[0] ?? [];
}
