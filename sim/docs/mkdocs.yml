# The site of the manual. `python -m tests.docs.site` adds the navigation and builds it.
site_name: creto-sim
site_description: Simulate Byzantine-fault-tolerant networks of validators and agents
theme:
  font: false # Web fonts would be fetched from another host.
  features: [content.code.copy, navigation.footer, navigation.top, search.highlight, toc.follow]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
plugins: [search, offline]
extra:
  # Without a script of this name, the plugin `offline` would fetch one from another host.
  polyfills: [theme/iframe-worker.js]
extra_css: [theme/manual.css]
markdown_extensions:
  - tables
  - toc: {permalink: true}
  - pymdownx.highlight
  - pymdownx.superfences
validation:
  invalid_links: true
  invalid_link_anchors: true
