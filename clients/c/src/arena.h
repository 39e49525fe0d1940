/* Arena allocator for decoded messages. The functions that other modules use are declared in codec.h. */
#ifndef ARENA_H
#define ARENA_H

#include "codec.h"

/** Allocate a zeroed message followed by the given number of spare bytes. Return NULL on failure. */
void *arena_begin(size_t size, size_t spare);

#endif
