# Zensical's settings. site.py adds the navigation from docs/index.md.
site_name: Flowplane
docs_dir: source
theme:
  # The default fonts would come from another host.
  font: false
  features: [content.code.copy, navigation.footer, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: teal, accent: teal}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: teal, accent: teal}
# Pages use only the Markdown that GitHub shows too.
markdown_extensions:
  - tables
  - toc: {permalink: true}
  - pymdownx.highlight
  - pymdownx.superfences
