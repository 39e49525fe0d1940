"""Sets up the rig's network, which has one bridge, static routes and no external connectivity.

The ``lan`` machine hosts the bridge and the DNS server. Tests run their programs in its network namespace.
"""

#: The last byte of each machine's IP address. It is also the third byte of the addresses of that machine's pods.
_NUMBERS = {
    "lan": 1,
    **{f"control{each}": 10 + each for each in (1, 2, 3)},
    **{f"node{each}": 20 + each for each in (1, 2, 3)},
}
PODS = "10.78.0.0/16"
SERVICES = "10.79.0.0/16"


def address_of(name):
    return f"10.77.0.{_NUMBERS[name]}"


def pods_of(name):
    return f"10.78.{_NUMBERS[name]}.0/24"


def plug_in(machine, lan):
    """Configure the address and routes of a newly booted machine."""
    name = machine.name
    if name == lan.name:
        lan.network.configure("link add eth0 address 02:00:00:00:00:01 type bridge")
    else:
        # The link from the machine's previous boot may still exist.
        lan.run("ip", "link", "delete", name, check=False)
        machine.network.plug_into(lan.network, device="eth0", bridge="eth0", port=name)
    # Use the same MAC address on every boot. Otherwise, the other machines would keep sending to the old address for a
    # while.
    machine.network.configure(f"link set eth0 address 02:00:00:00:00:{_NUMBERS[name]:02x}")
    machine.network.bring_up("eth0", address_of(name))
    machine.network.configure(
        f"route add {SERVICES} dev eth0",
        *(f"route add {pods_of(each)} via {address_of(each)}" for each in _NUMBERS if each != name),
    )
    machine.write("/proc/sys/net/ipv4/ip_forward", "1")
