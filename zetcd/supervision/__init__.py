"""The supervisor's state and policies. Its main loop is in `zetcd.supervisor`.

How it works
    `identity` determines the member's identity before any actor starts. `restart_policy` decides what to do when an
    actor dies, and `shutdown_plan` determines the order in which actors are stopped. Both are free of side effects and
    take the current time as an argument. `repairs` handles damaged files as directed by `zetcd.core.repair.policy`.
    `monitoring` uses the actors' reports to produce the verdict, the metrics, the console overview and the data for
    ``top``. `control` serves the member's status on a local socket, and `status_query` is the client for that socket.
"""
