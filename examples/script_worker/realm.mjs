// The script that is running. Each has its own `Object`, `Array` and other globals, from which Java's objects inherit.
export const realm = { script: "", globals: globalThis, isLogging: false, isStringifying: false };

export function enterRealm(script, globals) {
  // A script that was stopped for its time may have left a flag behind.
  Object.assign(realm, { script, globals, isLogging: false, isStringifying: false });
}

export function runWithFlag(flag, run) {
  const former = realm[flag];
  realm[flag] = true;
  try {
    return run();
  } finally {
    realm[flag] = former;
  }
}
