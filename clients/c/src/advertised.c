#include "advertised.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <strings.h>

static reach reach_of_ipv4(const uint8_t *bytes)
{
    return bytes[0] == 127 ? THIS_MACHINE : (bytes[0] | bytes[1] | bytes[2] | bytes[3]) == 0 ? NOWHERE : OTHER_MACHINE;
}

static reach reach_of_ipv6(const char *host)
{
    struct in6_addr address;
    if (inet_pton(AF_INET6, host, &address) != 1 || IN6_IS_ADDR_UNSPECIFIED(&address))
        return NOWHERE;
    if (IN6_IS_ADDR_V4MAPPED(&address))
        return reach_of_ipv4(address.s6_addr + 12);
    return IN6_IS_ADDR_LOOPBACK(&address) ? THIS_MACHINE : OTHER_MACHINE;
}

static reach reach_of_host(char *host, size_t size)
{
    if (host[0] == '[' && host[size - 1] == ']') {
        host[size - 1] = 0;
        return reach_of_ipv6(host + 1);
    }
    uint8_t bytes[4];
    if (inet_pton(AF_INET, host, bytes) == 1)
        return reach_of_ipv4(bytes);
    /* This also keeps out what ZeroMQ would interpret, such as "*" or a source address before ";". */
    if (strspn(host, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_") != size)
        return NOWHERE;
    return strcasecmp(host, "localhost") == 0 ? THIS_MACHINE : OTHER_MACHINE;
}

reach reach_of(const char *url)
{
    const char *colon = strncmp(url, "tcp://", 6) == 0 ? strrchr(url + 6, ':') : nullptr;
    if (colon == nullptr || colon[1 + strspn(colon + 1, "0123456789")] != 0)
        return NOWHERE;
    long port = strtol(colon + 1, nullptr, 10);
    size_t size = (size_t)(colon - url) - 6;
    if (port < 1 || port > UINT16_MAX || size == 0 || strlen(url) >= URL_BYTES)
        return NOWHERE;
    char host[URL_BYTES] = {};
    memcpy(host, url + 6, size);
    return reach_of_host(host, size);
}

bool url_list_has(const url_list *list, const char *url)
{
    for (size_t i = 0; i < list->count; i++)
        if (strcmp(list->urls[i], url) == 0)
            return true;
    return false;
}

url_list advertised_urls(const zetcd_member_list_response *list)
{
    url_list found = {};
    bool has_more = true;
    for (size_t rank = 0; has_more; rank++) {
        has_more = false;
        for (size_t i = 0; i < list->members_count && found.count < LISTED_MAX; i++) {
            const zetcd_member *member = &list->members[i];
            if (member->is_learner || rank >= member->native_urls_count)
                continue;
            has_more = true;
            const char *url = member->native_urls[rank].data;
            if (reach_of(url) != NOWHERE && !url_list_has(&found, url))
                found.urls[found.count++] = url;
        }
    }
    return found;
}
