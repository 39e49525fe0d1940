"""Object stores for backups, which hold named, immutable objects.

How it works
    `object_store` defines the interface. `directory` implements it on a file system, and `cloud` implements it on a
    service such as S3, using settings from `cloud_settings`. `opening` selects the store for a given URL. `age_keys`
    handles encryption and decryption.
"""
