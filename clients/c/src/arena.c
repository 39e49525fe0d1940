/*
 * Arena allocator for decoded messages. Each message owns a list of chunks that is reachable from the message pointer
 * and is freed all at once.
 */
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

#include "arena.h"

enum { ALIGNMENT = alignof(max_align_t), CHUNK_BYTES = 4000 };

typedef struct chunk {
    struct chunk *next;
    size_t used;
    size_t size;
    max_align_t data[];
} chunk;

static chunk *new_chunk(size_t size)
{
    size_t bytes;
    if (ckd_add(&bytes, sizeof(chunk), size))
        return nullptr;
    chunk *made = malloc(bytes);
    if (made != nullptr)
        *made = (chunk){.size = size};
    return made;
}

static chunk *chunk_of(void *message)
{
    return (chunk *)(void *)((char *)message - offsetof(chunk, data));
}

void *arena_begin(size_t size, size_t spare)
{
    size_t room;
    if (ckd_add(&room, size + ALIGNMENT, spare))
        return nullptr;
    chunk *first = new_chunk(room);
    if (first == nullptr)
        return nullptr;
    first->used = size;
    memset(first->data, 0, size);
    return first->data;
}

void *message_allocate(void *message, size_t size)
{
    chunk *first = chunk_of(message);
    chunk *each = first;
    for (int tries = 0; each != nullptr && tries < 2; tries++, each = each->next) {
        size_t begin = (each->used + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
        if (begin <= each->size && size <= each->size - begin) {
            each->used = begin + size;
            return (char *)each->data + begin;
        }
    }
    chunk *added = new_chunk(size > CHUNK_BYTES ? size : CHUNK_BYTES);
    if (added == nullptr)
        return nullptr;
    added->used = size;
    added->next = first->next;
    first->next = added;
    return added->data;
}

void message_adopt(void *message, void *other)
{
    chunk *first = chunk_of(message);
    chunk *last = chunk_of(other);
    while (last->next != nullptr)
        last = last->next;
    last->next = first->next;
    first->next = chunk_of(other);
}

void zetcd_free(void *message)
{
    chunk *each = message != nullptr ? chunk_of(message) : nullptr;
    while (each != nullptr) {
        chunk *next = each->next;
        free(each);
        each = next;
    }
}
