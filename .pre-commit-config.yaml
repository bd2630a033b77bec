# The hooks run the locked tools of .venv, so they agree with `make check`. Run that once before `pre-commit install`.
default_install_hook_types: [pre-commit, pre-push]
default_stages: [pre-commit]
repos:
  - repo: local
    hooks:
      - id: lint
        name: Lint
        entry: .venv/bin/ruff check --fix --force-exclude
        language: system
        types: [python]
      - id: format
        name: Format
        entry: .venv/bin/ruff format --force-exclude
        language: system
        types: [python]
      - id: workflows
        name: Check the workflows
        entry: .venv/bin/actionlint
        language: system
        files: ^\.github/workflows/
      - id: check
        name: make check
        entry: make check
        language: system
        pass_filenames: false
        always_run: true
        stages: [pre-push]
