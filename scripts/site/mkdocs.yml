# For scripts/dev/site.sh. hooks.py builds the navigation from docs/README.md.
site_name: RaftKV
docs_dir: ../../docs
site_dir: ../../build-site
use_directory_urls: false
hooks: [hooks.py]
theme:
  name: material
  custom_dir: theme
  font: false  # the fonts would be loaded from another host
extra_css: [manual.css]
plugins:
  - search:
      # Also split at punctuation, so that timeout_ms finds --timeout_ms=5000.
      separator: '[\s\-=,/()]+'
markdown_extensions:
  - toc:
      permalink: true
