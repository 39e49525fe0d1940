/* cc hello.c $(pkg-config --cflags --libs zetcd) */
#include <stdio.h>
#include <zetcd.h>

int main(void)
{
    zetcd_error error;
    zetcd_range_response *found = NULL;
    zetcd_bytes key = zetcd_text("greeting");
    zetcd *client = zetcd_open("tcp://127.0.0.1:2382", NULL, &error);
    bool ok = client != NULL && zetcd_put(client, key, zetcd_text("hello"), &error) == 0;
    ok = ok && zetcd_get(client, key, &found, &error) == 0;
    puts(ok ? found->kvs[0].value.data : error.text);
    zetcd_free(found);
    zetcd_close(client);
    return ok ? 0 : 1;
}
