/* cc hello.c $(pkg-config --cflags --libs zetcd) */
#include <stdio.h>
#include <zetcd.h>

int main(void)
{
    char password[128];
    FILE *file = fopen("shop/password", "r");
    if (file == nullptr) {
        perror("shop/password");
        return 1;
    }
    password[fread(password, 1, sizeof(password) - 1, file)] = '\0';
    fclose(file);

    zetcd_options options = {.user = "shop", .password = password, .server_keys_file = "shop/members.pub"};
    zetcd_error error;
    zetcd_range_response *found = nullptr;
    zetcd_bytes key = zetcd_text("/shop/greeting");
    zetcd *client = zetcd_open("tcp://db1:2382,tcp://db2:2382", &options, &error);
    bool ok = client != nullptr && zetcd_put(client, key, zetcd_text("hello"), &error) == 0;
    ok = ok && zetcd_get(client, key, &found, &error) == 0;
    puts(ok ? found->kvs[0].value.data : error.text);
    zetcd_free(found);
    zetcd_close(client);
    return ok ? 0 : 1;
}
