// Keeps a file in the dialect in which it was written. It tells them apart by the rules of the engine's dialects.py.
window.readDialect = (() => {
  const ZEEBE = "http://camunda.org/schema/zeebe/1.0";
  const MODELER = "http://camunda.org/schema/modeler/1.0";
  const CAMUNDA7 = "http://camunda.org/schema/1.0/bpmn";
  // Camunda 7's early modellers wrote this namespace, with the prefix "camunda".
  const ACTIVITI = "http://activiti.org/bpmn";
  const XMLNS = "http://www.w3.org/2000/xmlns/";
  const PRODUCTS = { camunda: "Camunda 7", operaton: "Operaton", cibseven: "CIB seven" };
  const PLATFORMS = ["Camunda Platform", "Operaton", "CIB seven"];
  // The libraries do not write an attribute that has its default.
  const DEFAULTS = ["", "true", "false", "latest", "resultList"];

  const productOf = (namespace) => {
    if (namespace === ACTIVITI) return PRODUCTS.camunda;
    return PRODUCTS[namespace?.match(/^http:\/\/(camunda|operaton|cibseven)\.org\/schema\/1\.0\/(bpmn|dmn)$/)?.[1]];
  };
  const parse = (text) => new DOMParser().parseFromString(text, "text/xml");
  const listNodes = (xml) => [...xml.querySelectorAll("*")].flatMap((it) => [it, ...it.attributes]);
  const listDeclared = (nodes) => nodes.filter((it) => it.namespaceURI === XMLNS);

  // Returns the settings of the three products, each with a text that changes if the setting does.
  const listSettings = (xml) => listNodes(xml).flatMap((node) => {
    const element = node.ownerElement ?? node;
    if (!productOf(node.namespaceURI ?? element.namespaceURI) || DEFAULTS.includes(node.value)) return [];
    const owner = element.closest("[id]");
    const value = node.value ?? (node.children.length ? "" : node.textContent);
    const identity = JSON.stringify([owner?.id, node.namespaceURI, node.localName, value.replace(/\s+/g, " ").trim()]);
    return [{ identity, label: `${node.nodeName} of “${owner?.getAttribute("name") ?? owner?.id}”` }];
  });

  const exchange = (text, one, other) => text.replace(/(\sxmlns(?::[\w.-]+)?\s*=\s*["'])([^"']*)/g, (whole, start, namespace) => {
    if (namespace === one) return start + other;
    return namespace === other ? start + one : whole;
  });

  // The libraries drop a namespace with its last setting.
  const declare = (text, declarations) => {
    const root = parse(text).documentElement;
    for (const { localName, value } of declarations) {
      if (listDeclared([...root.attributes]).some((it) => it.value === value)) continue;
      let prefix = localName === "xmlns" ? "settings" : localName;
      while (root.hasAttribute(`xmlns:${prefix}`)) prefix += "_";
      root.setAttributeNS(XMLNS, `xmlns:${prefix}`, value);
      text = text.replace(`<${root.tagName}`, (tag) => `${tag} xmlns:${prefix}="${value}"`);
    }
    return text;
  };

  return (original) => {
    const xml = parse(original);
    const nodes = listNodes(xml);
    const countUses = (namespace) => nodes.filter((it) => it.namespaceURI === namespace).length;
    const declared = listDeclared(nodes).filter((it) => productOf(it.value) && (it.value !== ACTIVITI || it.localName === "camunda"));
    const namespaces = [...new Set(declared.map((it) => it.value))].sort((one, other) => countUses(other) - countUses(one));
    const platform = xml.documentElement.getAttributeNS(MODELER, "executionPlatform");
    const isCamunda8 = platform === "Camunda Cloud" || countUses(ZEEBE) > 0;
    const hasJuel = [...xml.querySelectorAll("conditionExpression")].some((it) => /^\s*[$#]\{/.test(it.textContent));
    const isCamunda7 = PLATFORMS.includes(platform) || (!isCamunda8 && (declared.length > 0 || hasJuel));
    const own = isCamunda7 ? namespaces[0] ?? CAMUNDA7 : undefined;
    const kept = declared.length ? declared : [{ localName: "camunda", value: CAMUNDA7 }];
    // Operaton and CIB seven have Camunda 7's settings in their own namespaces, which its editor does not know.
    const translate = (text) => (own?.endsWith("/bpmn") ? exchange(text, own, CAMUNDA7) : text);
    return {
      product: productOf(own),
      // A file runs as Camunda 7 without showing it if its deployment said so. Its draft has to show it.
      markAsCamunda7() {
        const isDmn = xml.documentElement.namespaceURI.includes("/DMN/");
        const hasSetting = [...xml.querySelectorAll("decision, input")].some((it) => [...it.attributes].some(({ namespaceURI }) => productOf(namespaceURI)));
        if (PLATFORMS.includes(platform) || (isDmn ? hasSetting : isCamunda7)) return original;
        xml.documentElement.setAttributeNS(MODELER, "modeler:executionPlatform", PLATFORMS[0]);
        return new XMLSerializer().serializeToString(xml);
      },
      toLibrary: translate,
      fromLibrary: (text) => (own?.endsWith("/bpmn") ? declare(translate(text), kept) : text),
      refuseLosses(written) {
        const present = new Set(listSettings(parse(written)).map((it) => it.identity));
        const lost = listSettings(xml).filter((it) => !present.has(it.identity));
        if (lost.length) throw new Error(`Saving it would lose ${lost.slice(0, 5).map((it) => it.label).join(", ")}.`);
      },
    };
  };
})();
