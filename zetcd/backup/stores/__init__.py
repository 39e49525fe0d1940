"""Places where backups are kept: objects with names, each written once and never changed.

How it works
    `object_store` says what a place must be able to do, `directory` does it with files, `cloud` with an object
    store such as S3, and `opening` finds the place that a URL names. `age_keys`
    encrypts and decrypts, and `sealed_file` reads an encrypted base.
"""
