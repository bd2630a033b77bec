// Makes the number, date and time fields of form-js read exactly what was typed, or refuse it.
// By itself, form-js reads 1,500 as 1.5, the 31st of February as a day in March, and 14:37 as 14:30.
window.createFormInputs = (form) => {
  const { Datetime, Numberfield } = FormViewer;
  const { UNREADABLE, isInexact, isUnreadable } = formValues;
  // form-js shows this sentence itself unless the field is required, but submits null.
  const HALF_ENTERED = "Date and time must both be entered.";
  const TIME_INTERVALS = [1, 5, 10, 15, 30, 60];
  // form-js passes a date on in effects, each of which Preact runs after at most 100 ms.
  const EFFECT_MILLISECONDS = 110;
  const EFFECT_ROUNDS = 3;

  const toNumber = Numberfield.config.sanitizeValue;
  Numberfield.config.sanitizeValue = (given) => (
    typeof given.value === "string" && isInexact(given.value) ? given.value : toNumber(given)
  );

  const findInput = (node) => (node?.type === "input" ? node : [node?.props?.children ?? []].flat().map(findInput).find(Boolean));

  const readValue = (field, text) => {
    if (!text.trim()) return null;
    const value = formLocale.readNumber(text);
    return value === undefined ? UNREADABLE + text : Numberfield.config.sanitizeValue({ value, formField: field });
  };

  const step = ({ increment, decimalDigits }, value, direction) => {
    const size = Number(increment) || 10 ** -(decimalDigits ?? 0);
    const round = (number) => Number(number.toPrecision(15));
    return round((Math.floor(round((direction * value) / size)) + 1) * direction * size);
  };

  // The number that is being typed. Its text stays as it is, and may be incomplete.
  let typing;
  const NumberInput = (props) => {
    const { domId, field, value } = props;
    const isTyping = typing?.domId === domId && typing.value === value;
    const errors = isTyping && isUnreadable(value) ? [] : props.errors;
    const node = Numberfield({ ...props, errors, value: null, onChange() {} });
    const written = isUnreadable(value) ? value.slice(UNREADABLE.length) : formLocale.writeNumber(value);
    const enter = (text) => {
      typing = { domId, text, value: readValue(field, text) };
      props.onChange({ value: typing.value });
    };
    Object.assign(findInput(node).props, {
      value: isTyping ? typing.text : written,
      onInput: ({ target }) => enter(target.value),
      onKeyPress: undefined,
      onKeyDown(event) {
        const direction = { ArrowUp: 1, ArrowDown: -1 }[event.key];
        if (!direction || isUnreadable(value) || String(value).length > 15) return;
        event.preventDefault();
        enter(formLocale.writeNumber(step(field, value, direction)));
      },
      onBlur() {
        typing = undefined;
        props.onBlur();
        form._setState({});
      },
    });
    return node;
  };

  const findDateProblem = (input) => {
    if (!input?.value.trim()) return undefined;
    const picker = input._flatpickr;
    const write = (date) => picker.formatDate(date, picker.config.dateFormat);
    const date = formLocale.readDate(input.value);
    if (!date) return `Enter a date such as ${write(new Date(2030, 11, 31))}.`;
    return picker.isEnabled(date, true) ? undefined : `Enter ${write(picker.config.minDate)} or a later date.`;
  };

  const findTimeProblem = (input, { use24h, timeInterval }) => {
    if (!input?.value.trim()) return undefined;
    const minutes = formLocale.readMinutes(input.value);
    if (minutes === undefined) return `Enter a time such as ${use24h ? "14:00" : "2:00 PM"}.`;
    const interval = TIME_INTERVALS.includes(timeInterval) ? timeInterval : 15;
    return minutes % interval ? `Enter a time whose minutes are a multiple of ${interval}, or choose one from the list.` : undefined;
  };

  // A refused text stays in the input, where the validation finds it.
  const guardedPickers = new WeakSet();
  const guardPicker = (picker) => {
    if (!picker || guardedPickers.has(picker)) return;
    guardedPickers.add(picker);
    const { setDate } = picker;
    picker.setDate = (date, ...rest) => {
      if (typeof date !== "string") setDate(date, ...rest);
      else if (!findDateProblem(picker.input)) setDate(formLocale.readDate(date) ?? "", ...rest);
    };
  };

  // The DOM id of each date or time field that the person has been in.
  const visited = new Map();
  const DatetimeInput = (props) => {
    const { domId, field, fieldInstance } = props;
    const node = Datetime({
      ...props,
      errors: props.errors.filter((it) => it !== HALF_ENTERED || field.validate?.required),
      // Unasked, form-js would drop a stored time's seconds and change its zone.
      onChange: (it) => visited.has(fieldInstance.instanceId) && props.onChange(it),
    });
    if (props.readonly || props.disabled) return node;
    const visit = () => {
      visited.set(fieldInstance.instanceId, domId);
      guardPicker(document.getElementById(`${domId}-date`)?._flatpickr);
    };
    const finish = (event) => {
      const { target } = event;
      const isRefusedTime = target.id === `${domId}-time` && findTimeProblem(target, field);
      if (isRefusedTime) {
        // form-js would round or clear the time. Escape closes its list of times.
        event.stopPropagation();
        target.dispatchEvent(new KeyboardEvent("keydown", { key: "Escape" }));
      }
      if (isRefusedTime || props.errors.length || (target._flatpickr && findDateProblem(target))) {
        form.get("viewerCommands").updateFieldInstanceValidation(fieldInstance, props.value);
      }
    };
    Object.assign(node.props, {
      onFocusCapture: visit,
      onPointerDownCapture: visit,
      // form-js handles a blur at the event focusout, which Preact knows only in this spelling.
      onfocusoutCapture: finish,
      onKeyDownCapture(event) {
        if (event.key === "Enter" && !event.currentTarget.querySelector(".fjs-dropdownlist")) finish(event);
      },
    });
    return node;
  };

  const listProblems = ({ id, instanceId }, value) => {
    const field = form.get("formFieldRegistry").get(id);
    if (field?.type === "number" && isUnreadable(value)) return [`Enter a number such as ${formLocale.numberExample}.`];
    if (!visited.has(instanceId)) return [];
    const [date, time] = ["date", "time"].map((it) => document.getElementById(`${visited.get(instanceId)}-${it}`));
    const isHalf = date && time && !date.value !== !time.value && value === null;
    return [findDateProblem(date), findTimeProblem(time, field), isHalf && HALF_ENTERED].filter(Boolean);
  };

  // Without this, a quick submission would have the date from before the last edit.
  const finishTyping = async () => {
    typing = undefined;
    if (!visited.size) return;
    document.activeElement.blur();
    for (let round = 0; round < EFFECT_ROUNDS; round += 1) {
      await new Promise((resolve) => { setTimeout(resolve, EFFECT_MILLISECONDS); });
    }
  };

  return { finishTyping, listProblems, replacements: [[Numberfield, NumberInput], [Datetime, DatetimeInput]] };
};
