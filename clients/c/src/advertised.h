/* Selects the URLs of a member list that a client may use. */
#ifndef ADVERTISED_H
#define ADVERTISED_H

#include "zetcd.h"

enum { LISTED_MAX = 64 };

typedef struct url_list {
    /** Borrowed from the response. */
    const char *urls[LISTED_MAX];
    size_t count;
} url_list;

/** Return the first URL of every voting member, then the second, and so on, of a list that came from source. */
url_list advertised_urls(const zetcd_member_list_response *list, const char *source, bool is_encrypted);
bool url_list_has(const url_list *list, const char *url);

#endif
