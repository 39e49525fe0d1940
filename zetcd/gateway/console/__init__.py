"""The web console, which each member serves at ``/console/``. It consists of static files and has no build step.

How it works
    The console has no API of its own. It calls the JSON gateway with the user's token and displays the messages
    produced by `zetcd.health`. Its files are served by `zetcd.gateway.etcd.endpoints`. All URLs are relative and the
    route comes after the ``#``, so the console works behind a proxy under any path prefix.

    Pages poll for updates, because browsers allow six connections per host across all tabs. Keys and leases are listed
    with zetcd's own requests: etcd's ``Range`` would need one request per name of a level and permission for the entire
    range, and its list of leases has no pages.

Invariants
    - Keys, values, names and errors are only ever inserted as text nodes. All elements are created by ``dom.js``, and
      the content security policy blocks every API that parses HTML.
    - Binary data is represented as strings with one character per byte. ``bytes.js`` converts these to human-readable
      text.
    - A view's time is set only when its data arrives. A view that is not current says so.
    - Without a valid token, ``main.js`` keeps the page off the screen, and nothing polls or watches for it.
    - A sign-in reloads the tab, unless the same user has loaded everything in it.
    - Every write is conditional on the key's revision and is never retried by the console.

Files
    ``main.js`` renders the header and routes to one of the pages: ``overview.js`` (with ``charts.js``), ``keys.js``
    (with ``key.js``), ``sizes.js``, ``watch.js``, ``leases.js`` or ``top.js``. ``search.js`` implements key search.
    ``live.js`` tracks whether a view is current, and ``feed.js`` follows a watch through interruptions.
    ``verdict.js`` displays problems in a banner and renders suggested actions as links. ``api.js`` makes API calls, and
    ``session.js`` handles login and permissions. ``value.js`` displays values, ``kubernetes.js`` decodes objects using
    ``kubernetes.json``, and ``diff.js`` implements line-based diff and merge. ``editor.js`` is the value editor,
    ``change.js`` applies and undoes changes, ``life.js`` shows their state and allows one at a time, and ``format.js``
    formats numbers. ``asof.js`` converts a time entered by the user to a revision.

Limits
    The console cannot modify members, users or roles. It also cannot delete by prefix, revoke leases or search the
    contents of values.
"""
