"""One folder for each kind of outside system, with its settings, its encoding and its requests.

The `registry` imports only settings. A destination loads the rest when it is used.

To add an export destination:

1. Subclass `Export` in a new folder of `view/destinations/`, with a tag and `first_release`. Its fields are
   the request.
2. Write `clean`, `describe_destination` and `connect`, which returns a feed and a `Destination` with a `probe`. Send
   with `HttpClient`, and raise `RemoteFailed` for a retry. With credentials, override `change` and call
   `require_again`.
3. Add it to `EXPORTS` in `view/destinations/registry.py`.
4. Subclass `ExportForm` in `console/workflows/integrations/export_forms.py`.

To add an alert channel, subclass `Channel` in such a folder, with `kind` and `encode`. Add it to `CHANNELS`. It gets
queue, retries, log and replay. One that rewrites an alert's texts does so in `render`, as `notices/` does, so that
erasures reach its queue. Its form belongs in `console/workflows/integrations/alert_forms.py`.
`engine/tests/view/destinations/example_destination.py` has a channel and an export.
"""
