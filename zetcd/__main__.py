"""Entry point for `python -m zetcd`."""

from zetcd.commands.main import main

if __name__ == "__main__":
    main()
