"""Runs the tests and benchmarks behind the Makefile's targets.

catalog    the suites of `make suite`, with their descriptions and prerequisites
commands   the commands of each suite, and the options that make's variables become
long       the list of long suites, with their needs and their sizes in the gate; `make test-long`
gate       `make gate`, which runs the parts, records their results and prints the table
lanes      decides which parts run side by side
inputs     decides which files can change a part's result
attempt    runs one part
guard      gives one part its network, bounds it in time, and ends its processes
verdicts   decides from its exit code and log whether a part passed
"""
