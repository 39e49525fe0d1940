"""Builds and checks the files of a release. The Makefile's `publish` targets upload them."""
