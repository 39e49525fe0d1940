"""Object stores for backups: objects with names, each written once and never changed.

How it works
    `object_store` is the interface. `directory` implements it with files, and `cloud` with a service such as S3, helped
    by `cloud_settings`. `opening` finds the store that a URL names. `age_keys` encrypts and decrypts.
"""
