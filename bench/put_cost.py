"""`python -m bench.put_cost` is an alias for `python -m bench put_cost`."""

import sys

from bench import experiments

if __name__ == "__main__":
    sys.exit(experiments.run("put_cost", sys.argv[1:]))
