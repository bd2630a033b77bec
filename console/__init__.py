"""The self-service web console: server-rendered pages over the services, with no models of its own.

There is no UI kit or build step. Each file in `console/static/console/` begins with its job, and typeface, icons,
editors and htmx come from `package.json`.

- Colour has a meaning: `--flow` moves, `--wait` needs somebody, and `--stop` has failed or destroys data.
- Inline scripts and styles are forbidden. `{% icon "name" %}` needs a literal Tabler name, so that the wheel finds it.
- Poll the smallest part with `data-poll`, and give its controls an `id` to keep the focus.
- `python -m tools.bench.console_pages --statements` prints each page's time and SQL.
"""
