// Makes the searchable select and the tag list of form-js take the option that was typed, or refuse the text.
// By itself, form-js discards a typed text as the field loses the focus, and submits the earlier choice.
window.createFormChoices = (form) => {
  const { Select, Taglist } = FormViewer;
  const NO_OPTION = "Enter a value from the list, or delete this text.";
  // The inputs whose text has not become a choice yet, by the id of their field's instance.
  const typed = new Map();
  let searching;

  const findOption = (element, text) => {
    const options = [...element.querySelectorAll(".fjs-dropdownlist-item")];
    const exact = options.filter((it) => it.textContent === text);
    const matches = exact.length ? exact : options.filter((it) => it.textContent.toLowerCase() === text.toLowerCase());
    return matches.length === 1 ? matches[0] : undefined;
  };

  const guard = (Field) => (props) => {
    const { fieldInstance, value } = props;
    const { instanceId } = fieldInstance;
    const onChange = (change) => {
      const removesTag = Field === Taglist && change.value.length < (value?.length ?? 0);
      if (!removesTag) typed.delete(instanceId);
      props.onChange(change);
    };
    // The person may have closed the list, which then has no options. Typing opens it, and Escape closes it.
    const searchAgain = async (element, input) => {
      input.dispatchEvent(new Event("input", { bubbles: true }));
      await new Promise((resolve) => { setTimeout(resolve); });
      const option = findOption(element, input.value.trim());
      option?.dispatchEvent(new MouseEvent("mousedown"));
      input.dispatchEvent(new KeyboardEvent("keydown", { key: "Escape" }));
      if (!option) form.get("viewerCommands").updateFieldInstanceValidation(fieldInstance, value);
    };
    const finish = (event) => {
      const input = typed.get(instanceId);
      if (input !== event.target) return;
      const option = findOption(event.currentTarget, input.value.trim());
      if (!input.value.trim()) {
        onChange({ value: Field === Taglist ? value ?? [] : null });
      } else if (option) {
        option.dispatchEvent(new MouseEvent("mousedown"));
      } else {
        // The text stays, because form-js does not learn of the blur.
        event.stopPropagation();
        searching = searchAgain(event.currentTarget, input);
      }
    };
    const node = Field({ ...props, onChange });
    if (Field === Select && !props.field.searchable) return node;
    Object.assign(node.props, {
      onInputCapture: ({ target }) => typed.set(instanceId, target),
      // Preact knows the event focusout only in this spelling.
      onfocusoutCapture: finish,
    });
    return node;
  };

  const listProblems = ({ instanceId }) => {
    const input = typed.get(instanceId);
    return input?.isConnected && input.value.trim() ? [NO_OPTION] : [];
  };

  const finishTyping = async () => {
    typed.forEach((input) => input.blur());
    await searching;
  };

  return { finishTyping, listProblems, replacements: [Select, Taglist].map((Field) => [Field, guard(Field)]) };
};
