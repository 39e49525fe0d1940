/*
 * Keys for encrypted connections. Key files contain lines of the form "curve-public KEY NAME" or "curve-secret KEY
 * NAME".
 */
#ifndef KEYS_H
#define KEYS_H

#include "zetcd.h"

enum { KEY_TEXT_BYTES = 41, SERVER_KEYS_MAX = 64 };

typedef struct keyring {
    char servers[SERVER_KEYS_MAX][KEY_TEXT_BYTES];
    /** 0 if encryption is disabled. */
    size_t servers_count;
    /** If empty, a new key is generated for each connection. */
    char secret[KEY_TEXT_BYTES];
} keyring;

/** Tracks the attempts to find the right public key for one member. */
typedef struct key_trial {
    /** Selects the key to try next. */
    size_t position;
    /** Number of consecutive handshakes that the member has aborted without giving a reason. */
    size_t failures;
} key_trial;

/**
 * Load the key files. Return NULL on success. If a file is unreadable or invalid, leave the keys unchanged and return
 * an error message.
 */
const char *keys_load(keyring *keys, const zetcd_options *options);

/** Configure a socket with the keys for a member. Return false if libzmq does not support encryption. */
bool keys_set(const keyring *keys, const key_trial *trial, void *socket);

/** Record that a member aborted a handshake. Return whether the member has now rejected every key. */
bool keys_rejected(const keyring *keys, key_trial *trial);

#endif
