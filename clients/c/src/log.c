/* Passes the events of a client to the user's function. */
#include <stdarg.h>
#include <stdio.h>

#include "client.h"

void zetcd_set_log(zetcd *client, zetcd_log *function, void *context)
{
    client->log = function;
    client->log_context = context;
}

void log_event(const zetcd *client, enum zetcd_log_level level, const char *format, ...)
{
    if (client->log == NULL)
        return;
    char line[512];
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    if (size < 0)
        return;
    /* Keys, and the texts of members, must not begin a line of their own. */
    for (char *each = line; *each != 0; each++)
        if ((unsigned char)*each < ' ' || *each == 0x7f)
            *each = '?';
    client->log(client->log_context, level, line);
}
