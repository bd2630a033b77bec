// Decides where an answer goes among a test run's inputs. `outcomes` says what has become of each one so far.
window.runInputs = (() => {
  const findLastPlayed = (outcomes) => outcomes.findLastIndex((it) => it.outcome === "played");

  // Returns the positions to try, the best first. Before the first skipped input, an answer for a step that was
  // inserted lets the later ones play again. But its wait may begin only after an input that comes later.
  const listPositions = (inputs, outcomes, answer) => {
    const afterPlayed = findLastPlayed(outcomes) + 1;
    const firstSkipped = outcomes.findIndex((it) => it.outcome === "skipped");
    if (firstSkipped < 0 || firstSkipped >= afterPlayed) return [afterPlayed];
    // These would play at any position, or in an earlier round of a loop, and so change what has happened.
    const isTimeless = answer.kind === "wait" || answer.kind === "set_variables";
    const isRepeated = inputs.slice(firstSkipped, afterPlayed).some((it) => it.element_id === answer.element_id);
    return isTimeless || isRepeated ? [afterPlayed] : [firstSkipped, afterPlayed];
  };

  // The engine retries an incident's step with the variables that it has then.
  const expand = (answer) => {
    if (answer.kind !== "resolve" || !answer.variables.trim()) return [answer];
    return [{ ...answer, kind: "set_variables" }, { ...answer, variables: "" }];
  };

  return { expand, findLastPlayed, listPositions };
})();
