// Writes the numbers in a list of tasks as their forms do.
for (const it of document.querySelectorAll("[data-number]")) it.textContent = formLocale.writeNumber(it.textContent);
