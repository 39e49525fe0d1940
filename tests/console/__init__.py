"""Browser tests for the console. This is a package so that the browser is closed after its last test."""
