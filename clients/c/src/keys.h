/* The keys of encrypted connections, from files with lines "curve-public KEY NAME" or "curve-secret KEY NAME". */
#ifndef KEYS_H
#define KEYS_H

#include "zetcd.h"

enum { KEY_TEXT_BYTES = 41, SERVER_KEYS_MAX = 64 };

typedef struct keyring {
    char servers[SERVER_KEYS_MAX][KEY_TEXT_BYTES];
    /** 0 = nothing is encrypted. */
    size_t servers_count;
    /** Empty = a new key for each connection. */
    char secret[KEY_TEXT_BYTES];
} keyring;

/** What is known of one member's key. */
typedef struct key_trial {
    /** Selects the key that is shown next. */
    size_t position;
    /** Handshakes in a row that the member has ended without a reason. */
    size_t failures;
} key_trial;

/** Read the files. If one cannot be used, the keys stay as they are, and what is wrong is returned; otherwise NULL. */
const char *keys_load(keyring *keys, const zetcd_options *options);

/** Give a socket the keys for a member; returns false if libzmq cannot encrypt. */
bool keys_set(const keyring *keys, const key_trial *trial, void *socket);

/** Note that a member has ended a handshake; returns whether it has refused every key by now. */
bool keys_rejected(const keyring *keys, key_trial *trial);

#endif
