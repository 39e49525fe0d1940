/* Selects the URLs of a member list that a client may use. */
#ifndef ADVERTISED_H
#define ADVERTISED_H

#include "zetcd.h"

/* A URL has room for the longest host name. */
enum { LISTED_MAX = 64, URL_BYTES = 320 };

typedef enum reach { NOWHERE, THIS_MACHINE, OTHER_MACHINE } reach;

typedef struct url_list {
    /** Borrowed from the response. */
    const char *urls[LISTED_MAX];
    size_t count;
} url_list;

/** Return the first URL of every voting member, then the second, and so on. */
url_list advertised_urls(const zetcd_member_list_response *list);
/** Return where a URL leads, which is nowhere unless it is tcp://host:port. */
reach reach_of(const char *url);
bool url_list_has(const url_list *list, const char *url);

#endif
