# A list adds its devices once, from a login too, and a removed name refuses a later list.
log_in site=acme name=acme-pc1 by=acme used=now
import_devices site=acme by=acme-pc1 device=truck form=spreadsheet
send site=acme device=freezer stream=air degrees=-18 form=http
back_up site=acme by=acme waiting=no
end_login site=acme name=acme-pc1
send site=acme device=truck stream=air degrees=-18 form=mqtt
remove_device site=acme device=truck by=acme
import_devices site=acme by=acme device=truck form=plain
restore site=acme machine=new partners=awaited
send site=acme device=truck stream=air degrees=-4 form=http
