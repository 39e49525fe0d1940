/*
 * Fuzzes the codec by changing, truncating or inserting bytes in the test vectors and decoding the result as every
 * message type. Decoding must never access memory out of bounds. Any message that decodes successfully is re-encoded
 * and must decode again.
 *
 *   fuzz_codec codec.json [SEED] [ROUNDS]
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "json.h"
#include "messages.h"

enum { BODY_MAX = 4096 };

static uint64_t state;

static uint32_t pick(uint32_t below)
{
    state = state * 6364136223846793005U + 1442695040888963407U;
    return (uint32_t)(state >> 33) % below;
}

static size_t change(uint8_t *body, size_t size)
{
    static const uint8_t telling[] = {
        0x00, 0x7f, 0x90, 0x9f, 0xa0, 0xbf, 0xc0, 0xc1, 0xc4, 0xc6, 0xc7, 0xcf, 0xd3, 0xdb, 0xdc, 0xdd, 0xdf, 0xff};
    for (uint32_t changes = 1 + pick(4); changes > 0 && size > 0; changes--) {
        uint32_t place = pick((uint32_t)size);
        switch (pick(4)) {
        case 0:
            body[place] = (uint8_t)pick(256);
            break;
        case 1:
            body[place] = telling[pick(sizeof(telling))];
            break;
        case 2:
            size = place;
            break;
        default:
            if (size < BODY_MAX) {
                memmove(body + place + 1, body + place, size - place);
                size++;
            }
        }
    }
    return size;
}

static bool survives(const message_type *type, const uint8_t *body, size_t size)
{
    /* Allocate the exact size so that a sanitizer detects even a one-byte overrun. */
    uint8_t *exact = malloc(size > 0 ? size : 1);
    if (exact == nullptr)
        abort();
    memcpy(exact, body, size);
    void *message = nullptr, *again = nullptr;
    bool is_read = decode_message(type, exact, size, &message) == CODEC_OK;
    free(exact);
    if (!is_read)
        return message == nullptr;
    buffer out = {};
    bool is_good =
        encode_message(&out, type, message) == CODEC_OK && decode_message(type, out.data, out.size, &again) == CODEC_OK;
    free(out.data);
    zetcd_free(message);
    zetcd_free(again);
    return is_good;
}

static size_t body_of(const json *vector, uint8_t *body)
{
    const char *hex = json_text(vector, "frame");
    size_t size = 0;
    for (hex += strlen(hex) > 32 ? 32 : strlen(hex); *hex != 0 && size < BODY_MAX; hex += 2) {
        char digits[3] = {hex[0], hex[1], 0};
        body[size++] = (uint8_t)strtoul(digits, nullptr, 16);
    }
    return size;
}

int main(int count, char **arguments)
{
    char *text = read_file(count > 1 ? arguments[1] : "codec.json");
    uint64_t seed = count > 2 ? strtoull(arguments[2], nullptr, 10) : 1;
    long rounds = count > 3 ? atol(arguments[3]) : 50000;
    json *file = json_read(text);
    const json *first = json_get(file, "vectors")->first;
    const json *each = first;
    state = seed;
    long failed = 0, types = 0;
    while (message_types[types] != nullptr)
        types++;
    for (long i = 0; i < rounds && failed == 0; i++, each = each->next != nullptr ? each->next : first) {
        uint8_t body[BODY_MAX + 1];
        size_t size = change(body, body_of(each, body));
        const message_type *type = nullptr;
        for (long j = 0; j < types; j++)
            if (strcmp(message_types[j]->name, json_text(each, "message")) == 0)
                type = message_types[j];
        if (type == nullptr || pick(8) == 0)
            type = message_types[pick((uint32_t)types)];
        if (!survives(type, body, size)) {
            fprintf(stderr, "seed %llu, round %ld: %s\n", (unsigned long long)seed, i, type->name);
            failed++;
        }
    }
    printf("%ld rounds, seed %llu\n", rounds, (unsigned long long)seed);
    json_free(file);
    free(text);
    return failed > 0;
}
