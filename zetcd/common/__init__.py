"""Small utilities that any layer can use. They import nothing from zetcd except the error types."""
