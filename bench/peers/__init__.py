"""The other stores that zetcd is compared with, and the client programs that work with all of them."""
