/* Reads key files and selects the keys to use for each connection. */
#include "keys.h"

#include <stdio.h>
#include <string.h>
#include <zmq.h>

/*
 * Number of consecutive handshakes that a member must abort before the client assumes a key mismatch. A member that is
 * shutting down aborts only one.
 */
enum { FAILURES_MIN = 3 };

/** Read a key from each line of the file that starts with the given word. Return the number of keys read. */
static size_t read_keys(const char *path, const char *word, char keys[][KEY_TEXT_BYTES], size_t max)
{
    FILE *file = fopen(path, "re");
    if (file == nullptr)
        return 0;
    char line[1024];
    size_t count = 0;
    while (count < max && fgets(line, sizeof(line), file) != nullptr) {
        char *rest = nullptr;
        const char *first = strtok_r(line, " \t\r\n", &rest);
        const char *key = first != nullptr ? strtok_r(nullptr, " \t\r\n", &rest) : nullptr;
        if (key == nullptr || strcmp(first, word) != 0)
            continue;
        uint8_t raw[32];
        if (strlen(key) != KEY_TEXT_BYTES - 1 || zmq_z85_decode(raw, key) == nullptr)
            continue;
        memcpy(keys[count++], key, KEY_TEXT_BYTES);
    }
    fclose(file);
    return count;
}

const char *keys_load(keyring *keys, const zetcd_options *options)
{
    keyring found = {};
    if (options->server_keys_file != nullptr) {
        found.servers_count = read_keys(options->server_keys_file, "curve-public", found.servers, SERVER_KEYS_MAX);
        if (found.servers_count == 0)
            return "server_keys_file cannot be read, or holds no public key";
    }
    if (options->key_file != nullptr && read_keys(options->key_file, "curve-secret", &found.secret, 1) == 0)
        return "key_file cannot be read, or holds no secret key";
    *keys = found;
    return nullptr;
}

bool keys_set(const keyring *keys, const key_trial *trial, void *socket)
{
    char public[KEY_TEXT_BYTES], secret[KEY_TEXT_BYTES];
    memcpy(secret, keys->secret, sizeof(secret));
    const char *server = keys->servers[trial->position % keys->servers_count];
    return (secret[0] == 0 ? zmq_curve_keypair(public, secret) : zmq_curve_public(public, secret)) == 0 &&
           zmq_setsockopt(socket, ZMQ_CURVE_SERVERKEY, server, KEY_TEXT_BYTES) == 0 &&
           zmq_setsockopt(socket, ZMQ_CURVE_PUBLICKEY, public, KEY_TEXT_BYTES) == 0 &&
           zmq_setsockopt(socket, ZMQ_CURVE_SECRETKEY, secret, KEY_TEXT_BYTES) == 0;
}

bool keys_rejected(const keyring *keys, key_trial *trial)
{
    trial->position++;
    trial->failures++;
    return trial->failures >= FAILURES_MIN && trial->failures >= 2 * keys->servers_count;
}
